package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestLockoutLists(t *testing.T) {
	for value, want := range map[string]string{
		"1m":                                     "1m0s []",
		"[1m]":                                   "1m0s []",
		"[1m, 1m, 10m, 1d]":                      "1m0s [1m0s 10m0s 24h0m0s]",
		"null":                                   "lockout: the value is missing",
		"[]":                                     "lockout: has 0 durations; use 1 to 10",
		"[1h, 1m]":                               "lockout[1]: 1m is shorter than the lockout before it",
		"[1m, 0s]":                               `lockout[1]: invalid value "0s"; use a duration from 1s to 365d`,
		"[1m, [1h]]":                             "lockout[1]: expected a single value",
		"[" + strings.Repeat("1m, ", 10) + "1m]": "lockout: has 11 durations",
	} {
		cfg, _, err := Parse("edge.yaml", []byte("limits: [{name: a, capacity: 5, window: day, lockout: "+value+"}]"))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(cfg.Limits[0].Lockout, cfg.Limits[0].LockoutMore)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}
