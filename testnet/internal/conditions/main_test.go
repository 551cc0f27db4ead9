package main

import (
	"strings"
	"testing"
)

func TestFindings(t *testing.T) {
	const header, terms = "the header has a statement", "terms"
	for statement, want := range map[string]string{
		"if err := f(); err != nil {}":                "",
		"if s.n, ok = f(); s.n > 0 {}":                "",
		"switch n := f(); { case n > 0: }":            "",
		"switch x := f(); y := x.(type) { default: }": "",
		"if f(); ok {}":                               header,
		"if own = l; b.entry != nil {}":               header,
		"if a {} else if n++; n > 1 {}":               header,
		"switch n := f(); { case ok: g(n) }":          header,
		"if a && (b || c) && d {}":                    "",
		"if a && f(b || c || d || e) {}":              "",
		"if a && !(b || c) && d || e {}":              terms,
		"ok = a || b || c || d || e || f":             terms,
		"a, b = b, a":                                 "",
		"a, b, c := f()":                              "",
		"a, b, c := 1, 2, 3":                          "3 values",
	} {
		findings, err := check("x.go", "package p; func _() { "+statement+" }")
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(findings, "\n"); len(findings) != min(1, len(want)) || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", statement, got, want)
		}
	}
}
