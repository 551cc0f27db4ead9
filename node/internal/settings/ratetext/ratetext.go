// Package ratetext reads refill rates from config files, requests and spreadsheets.
package ratetext

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/units"
)

// Parse is like crdt.ParseRate, with the rules of units.PlainRate for new input.
func Parse(text string) (crdt.Rate, error) {
	plain, err := units.PlainRate(text)
	if err != nil {
		return crdt.Rate{}, err
	}
	return crdt.ParseRate(plain)
}
