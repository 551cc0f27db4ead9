package api

import (
	"strings"
	"testing"
)

func TestEscapeCell(t *testing.T) {
	for text, want := range map[string]string{
		"acme": "acme", "": "", "o'neil": "o'neil", "'t Hooft": "'t Hooft", "a=b": "a=b",
		"=1+1": "'=1+1", "+49 30": "'+49 30", "-2": "'-2", "@sum": "'@sum", "\t=1": "'\t'=1", "'=1": "''=1", "a ": "'a ",
		"x;=1+1;": "x;'=1+1;", "a;b": "a;b", "x; \"@a\n-1\t+2": "x;' \"@a\n'-1\t'+2", "x;'=1": "x;''=1", "\x00=1": "'\x00=1",
	} {
		if got := EscapeCell(text); got != want {
			t.Errorf("EscapeCell(%q) = %q, want %q", text, got, want)
		}
	}
}

func FuzzEscapedCellsRoundTrip(f *testing.F) {
	for _, text := range []string{"acme", "=1+1", "'=1+1", "''", " a", "' a", "a ", "x;=1", "x;\"=1", "x;'=1", ";\t=1", "x\r\n=1"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		cell := EscapeCell(text)
		if got := UnescapeCell(cell); got != text || strings.IndexAny(cell, "=+-@\t\r") == 0 {
			t.Errorf("%q is written as %q and read as %q", text, cell, got)
		}
		// A reader that has lost track of the quotes may split anywhere.
		for _, piece := range strings.FieldsFunc(cell, func(r rune) bool { return strings.ContainsRune(";\t\r\n", r) }) {
			if strings.IndexAny(strings.TrimLeft(piece, "\" \x00"), "=+-@") == 0 {
				t.Errorf("%q is written as %q, which has the formula %q", text, cell, piece)
			}
		}
	})
}
