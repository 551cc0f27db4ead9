package page

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
)

// describe returns what the card of a limit says about its definition.
func describe(d *crdt.Definition) helloLimit {
	l := helloLimit{Name: d.Name, Policy: d.Policy.String(), Capacity: capacityOf(d), Rate: refillRate(d), Backup: d.Backup != nil,
		Unit: cmp.Or(d.Amount, "tokens"), Unlimited: d.Capacity == crdt.Unlimited, InFlight: d.InFlight}
	switch {
	case d.InFlight:
		l.Unit, l.Window = "requests", "at once"
	case d.Sliding > 0:
		l.Window = "in any " + short(d.Sliding)
	case d.Window == crdt.Lifetime:
		l.Window = "in total"
	case l.Rate == 0:
		l.Window = "per " + d.Interval().String()
	}
	if d.Strict {
		l.Policy = "strict"
	}
	add := func(has bool, trait string) {
		if has {
			l.Traits = append(l.Traits, trait)
		}
	}
	add(d.Backup != nil, "backup bucket")
	add(d.Shadow, "shadow mode")
	add(d.Then != "", "then "+d.Then)
	add(d.CountWhen != nil, "ban")
	add(d.Lockout > 0, "lockout of "+short(d.Lockout))
	add(len(d.When)+len(d.Unless) > 0, "conditional")
	add(d.MaxRate.PerSecond() > 0, "sized by the caller")
	add(len(d.Groups) > 0, "in "+enumerate(d.Groups))
	return l
}

// short formats a duration as a config does: 10m rather than 10m0s.
func short(d time.Duration) string {
	if d%time.Hour == 0 {
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return strings.Replace(d.String(), "m0s", "m", 1)
}
