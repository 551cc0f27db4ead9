package config

import (
	"strings"
	"testing"
)

func TestANodeVotesUnlessItsFileSaysOtherwise(t *testing.T) {
	for text, want := range map[string]bool{"": false, "gossip: {vote: true}": false, "gossip: {vote: false}": true} {
		c, _, err := Parse("", []byte("limits: [{name: a, capacity: 1, refill_rate: 1}]\n"+text))
		if err != nil || c.NoVote != want {
			t.Errorf("%q: NoVote is %v, %v", text, c.NoVote, err)
		}
		alone := c.Embedded()
		if err := alone.Check(); want != (err != nil) || want && !strings.Contains(err.Error(), "needs other nodes") {
			t.Errorf("%q, embedded without gossip: %v", text, err)
		}
	}
}

func TestVoters(t *testing.T) {
	const limits = "limits: [{name: a, capacity: 1, refill_rate: 1}]\n"
	for value, want := range map[string]int{"1": 1, "2": 2, `"3"`: 3, "100": 100, "0": 0, "-1": 0, "101": 0, "2.5": 0, "three": 0, "true": 0, "[a, b]": 0} {
		c, warnings, err := Parse("", []byte(limits+"gossip: {voters: "+value+"}"))
		if (err != nil) != (want == 0) || err == nil && c.Voters != want {
			t.Errorf("%s: Voters is %d, %v", value, c.Voters, err)
		}
		if len(warnings) > 0 != (want == 2) {
			t.Errorf("%s: the warnings are %q", value, warnings)
		}
	}
	c := Default()
	c.Voters = -1
	if err := c.Check(); err == nil {
		t.Error("a negative flag is accepted")
	}
}
