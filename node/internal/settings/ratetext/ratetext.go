// Package ratetext reads refill rates from config files, requests and spreadsheets.
package ratetext

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"

	"github.com/openclaw/edge/crdt"
)

var exponentNotation = regexp.MustCompile(`^\d{1,20}(?:\.\d{0,20})?[eE][+-]?\d{1,3}`)

// ErrAmbiguous is wrapped by the error for a rate per ms.
var ErrAmbiguous = errors.New("the unit ms is ambiguous")

var perMS = regexp.MustCompile(`(/ ?| per )ms$`)

// Parse is like crdt.ParseRate, but also accepts exponent notation, such as 1.25E+01 or 6e3/m. It
// rejects the bare unit ms, which crdt.ParseRate reads as the plural of m. The two are separate
// because crdt.ParseRate also decodes stored limits and those of peers.
func Parse(text string) (crdt.Rate, error) {
	if number := perMS.ReplaceAllString(text, ""); number != text {
		return crdt.Rate{}, fmt.Errorf("rate %q: %w; write %s/m for minutes, or %[3]s/1ms for milliseconds", text, ErrAmbiguous, strings.TrimRight(number, " r"))
	}
	number := exponentNotation.FindString(text)
	unit := text[len(number):]
	if number == "" || strings.IndexAny(unit, "0123456789.") == 0 {
		return crdt.ParseRate(text)
	}
	exact, _ := new(big.Rat).SetString(number) // the pattern matches only valid numbers
	decimals, _ := exact.FloatPrec()
	return crdt.ParseRate(exact.FloatString(decimals) + unit)
}
