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
