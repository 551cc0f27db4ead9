package config

import "testing"

func TestTheVotingLimitMayBeAGroupWithALimitForRaters(t *testing.T) {
	const group = "limits: [{name: a, capacity: 1, refill_rate: 1}, {name: b, key: ip, capacity: 1, refill_rate: 1}]\ngroups: {both: [a, b]}\n"
	c, warnings, err := Parse("", []byte(group+"ratings: {limit: both}"))
	if err != nil || c.RatingsLimit != "both" || len(warnings) > 0 {
		t.Errorf("got %q, %q, %v", c.RatingsLimit, warnings, err)
	}
	if _, warnings, _ := Parse("", []byte(group+"ratings: {limit: a}")); len(warnings) != 1 {
		t.Errorf("a group that is not for votes has the warnings %q", warnings)
	}
}
