package ratetext

import (
	"strings"
	"testing"
)

func TestMillisecondsAreNotTakenForMinutes(t *testing.T) {
	for _, text := range []string{"10/ms", "10r/ms", "10 / ms", "10 per ms"} {
		if got, err := Parse(text); err == nil || !strings.Contains(err.Error(), "write 10/m for minutes, or 10/1ms for") {
			t.Errorf("%q: got %s and %v", text, got, err)
		}
	}
	if got, err := Parse("10/1ms"); err != nil || got.PerSecond() != 10_000 {
		t.Errorf("10/1ms: got %s and %v", got, err)
	}
}

func TestExponentNotationIsReadExactly(t *testing.T) {
	for text, want := range map[string]string{
		"1.25E+01": "12.5", "1.25e1": "12.5", "1.250000E+001": "12.5", "125E-1": "12.5", "1.E+01": "10", "1e-07": "0.0000001",
		"6E+02/m": "10", "6e2 per minute": "10", "1e1r/s": "10", "600/m": "10",
	} {
		got, err := Parse(text)
		if err != nil || got.String() != want {
			t.Errorf("%s: got %s and %v, want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "1e", "e1", "0e0", "-1e1", "1e1.5", "1e0001", "1e1e1", "1e7", "1e999", "1e-999"} {
		if got, err := Parse(text); err == nil {
			t.Errorf("%q was read as %s", text, got)
		}
	}
}
