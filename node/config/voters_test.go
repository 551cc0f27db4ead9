package config

import (
	"errors"
	"testing"
)

func TestAVoterThatJoinsKnowsTheSizeOfItsCluster(t *testing.T) {
	for name, c := range map[string]struct {
		join           []string
		voters, want   int
		noVote, refuse bool
	}{
		"alone":               {},
		"a seed":              {join: []string{"a:1"}, refuse: true},
		"two addresses":       {join: []string{"a:1", "b:1"}, refuse: true},
		"a repeated address":  {join: []string{"a:1", "b:1", "a:1"}, refuse: true},
		"three addresses":     {join: []string{"a:1", "b:1", "c:1"}, want: 3},
		"a seed and a number": {join: []string{"a:1"}, voters: 5, want: 5},
		"the number decides":  {join: []string{"a:1", "b:1", "c:1", "d:1"}, voters: 3, want: 3},
		"it never votes":      {join: []string{"a:1"}, noVote: true},
	} {
		cfg := Default()
		cfg.Join = c.join
		cfg.Voters, cfg.NoVote = c.voters, c.noVote
		if err := cfg.Check(); errors.Is(err, errNoVoters) != c.refuse || cfg.WantedVoters() != c.want {
			t.Errorf("%s: %d voters, want %d; error: %v", name, cfg.WantedVoters(), c.want, err)
		}
	}
}
