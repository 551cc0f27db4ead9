package units

import (
	"cmp"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

var (
	rateText         = regexp.MustCompile(`^([0-9]{1,12}(?:\.[0-9]{1,9})?)(?:(?: ?r?/ ?| per )([0-9a-z][0-9a-z. ]*))?$`)
	exponentNotation = regexp.MustCompile(`^\d{1,20}(?:\.\d{0,20})?[eE][+-]?\d{1,3}`)
	perMS            = regexp.MustCompile(`(/ ?| per )ms$`)
)

// ErrAmbiguous is wrapped by the error for a rate per ms.
var ErrAmbiguous = errors.New("the unit ms is ambiguous")

// PerNanosecond reads a rate such as 0.5, 10r/s or 5/15m, and returns nil if it is invalid.
func PerNanosecond(text string) *big.Rat {
	part := rateText.FindStringSubmatch(text)
	if part == nil || Period(part[2]) == 0 {
		return nil
	}
	tokens, _ := new(big.Rat).SetString(part[1]) // the pattern matches only valid numbers
	return tokens.Quo(tokens, big.NewRat(int64(Period(part[2])), 1))
}

// Period reads what follows the slash of a rate, and returns 0 if it is invalid. A bare unit may end
// in s, as in every release, so ms is a minute.
func Period(text string) time.Duration {
	per, _ := ParseDuration(text)
	return cmp.Or(per, durationUnits[cmp.Or(strings.TrimSuffix(text, "s"), "s")])
}

// PlainRate prepares a rate that a person has written for PerNanosecond. It expands exponent
// notation, such as 1.25E+01 or 6e3/m, and rejects the bare unit ms. The steps are separate because
// stored limits and those of peers must decode as before.
func PlainRate(text string) (string, error) {
	if number := perMS.ReplaceAllString(text, ""); number != text {
		return "", fmt.Errorf("rate %q: %w; write %s/m for minutes, or %[3]s/1ms for milliseconds", text, ErrAmbiguous, strings.TrimRight(number, " r"))
	}
	number := exponentNotation.FindString(text)
	unit := text[len(number):]
	if number == "" || strings.IndexAny(unit, "0123456789.") == 0 {
		return text, nil
	}
	exact, _ := new(big.Rat).SetString(number) // the pattern matches only valid numbers
	decimals, _ := exact.FloatPrec()
	return exact.FloatString(decimals) + unit, nil
}
