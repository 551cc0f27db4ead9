// Package ratetext reads refill rates from config files, requests and spreadsheets.
package ratetext

import (
	"math/big"
	"regexp"
	"strings"

	"github.com/openclaw/edge/crdt"
)

var exponentNotation = regexp.MustCompile(`^\d{1,20}(?:\.\d{0,20})?[eE][+-]?\d{1,3}`)

// Parse is like crdt.ParseRate, but also accepts exponent notation, such as 1.25E+01 or 6e3/m. The
// two are separate because crdt.ParseRate also decodes the limits of peers, which all releases must
// read alike.
func Parse(text string) (crdt.Rate, error) {
	number := exponentNotation.FindString(text)
	unit := text[len(number):]
	if number == "" || strings.IndexAny(unit, "0123456789.") == 0 {
		return crdt.ParseRate(text)
	}
	exact, _ := new(big.Rat).SetString(number) // the pattern matches only valid numbers
	decimals, _ := exact.FloatPrec()
	return crdt.ParseRate(exact.FloatString(decimals) + unit)
}
