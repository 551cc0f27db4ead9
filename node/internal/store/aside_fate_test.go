package store

import "testing"

func TestTheFateOfAnInactiveBucket(t *testing.T) {
	for name, c := range map[string]struct {
		circumstances
		want fate
	}{
		"its limit was removed":             {circumstances{noted: true, recent: true}, keep},
		"too many are set aside":            {circumstances{noRoom: true}, drop},
		"it has lapsed":                     {circumstances{lapsed: true}, drop},
		"a revert after it has lapsed":      {circumstances{lapsed: true, claimed: true}, drop},
		"a revert after an erasure":         {circumstances{erased: true, claimed: true}, drop},
		"a revert":                          {circumstances{claimed: true, noted: true, recent: true}, revive},
		"a revert needs no room":            {circumstances{claimed: true, noRoom: true}, revive},
		"a revert of a lockout":             {circumstances{claimed: true, lockout: true, noted: true}, revive},
		"start: its limit was removed":      {circumstances{starting: true}, keep},
		"start: it was in use":              {circumstances{starting: true, claimed: true}, reviveAndKeep},
		"start: a quota was in use":         {circumstances{starting: true, claimed: true, quota: true}, reviveAndKeep},
		"start: a reverted token bucket":    {circumstances{starting: true, claimed: true, noted: true, recent: true}, reviveAndKeep},
		"start: a reverted quota":           {circumstances{starting: true, claimed: true, quota: true, noted: true, recent: true}, revive},
		"start: a late revert of a quota":   {circumstances{starting: true, claimed: true, quota: true, noted: true}, keep},
		"start: a lockout was in use":       {circumstances{starting: true, claimed: true, lockout: true, sameClock: true}, reviveAndKeep},
		"start: a lockout on another clock": {circumstances{starting: true, claimed: true, lockout: true}, keep},
		"start: a reverted lockout":         {circumstances{starting: true, claimed: true, lockout: true, sameClock: true, noted: true, recent: true}, keep},
	} {
		if got := fateOf(c.circumstances); got != c.want {
			t.Errorf("%s: got fate %d, want %d", name, got, c.want)
		}
	}
}
