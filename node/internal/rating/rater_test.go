package rating

import (
	"testing"

	"github.com/openclaw/edge/crdt"
)

// setKey changes the key setting of the voting limit.
func setKey(t *testing.T, n *node, setting string) {
	t.Helper()
	def := n.Find("bench").Definition
	def.Key = setting
	if err := n.Replace([]crdt.Definition{def}, 2); err != nil {
		t.Fatal(err)
	}
}

func wantVote(t *testing.T, n *node, rater string, vote int, up, down int64, changed bool) {
	t.Helper()
	out, err := n.Rate(Ballot{Subject: "latte", Vote: vote, Rater: rater, Payer: rater})
	if err != nil || out.Rating.Up != up || out.Rating.Down != down || out.Changed != changed {
		t.Errorf("%s votes %d: %+v, changed %v, %v; want %d up, %d down, changed %v", rater, vote, out.Rating, out.Changed, err, up, down, changed)
	}
}

func TestRatersFollowTheKeyRulesOfTheVotingLimit(t *testing.T) {
	for _, c := range []struct{ setting, one, same, other string }{
		{"header=X-User,lower", "Ann", "ANN", "bob"},
		{"header=X-User,lower,hash", "Ann", "ann", "bob"},
		{"header=X-User", "Ann", "Ann", "ann"},
		{"header=Authorization,hash", "Bearer k1", "k1", "k2"},
		{"ip", "2001:db8::1", "2001:db8::2", "2001:db8:1::1"},
		{"global", "ann", "ann", "bob"},
		{"org:header=X-Org,lower+user:header=X-User,lower", "Ann", "ann", "bob"},
		{"org:header=X-Org+user:header=X-User,lower", "acme|Ann", "acme|ann", "Acme|ann"},
	} {
		t.Run(c.setting, func(t *testing.T) {
			n := ratingNode(t)
			setKey(t, n, c.setting)
			wantVote(t, n, c.one, 1, 1, 0, true)
			wantVote(t, n, c.same, 1, 1, 0, false)
			wantVote(t, n, c.other, 1, 2, 0, true)
			wantVote(t, n, c.same, 0, 1, 0, true)
		})
	}
}

func TestVotesStoredUnderAnotherSpellingCanBeChanged(t *testing.T) {
	n := ratingNode(t)
	for i, rater := range []string{"Ann", "Bob", "Cy", "Di", "di", "eve", "Flo"} {
		wantVote(t, n, rater, 1, int64(i+1), 0, true)
	}
	setKey(t, n, "header=X-User,lower,hash")
	wantVote(t, n, "Ann", 1, 7, 0, false)
	wantVote(t, n, "ann", -1, 6, 1, true)
	wantVote(t, n, "Bob", -1, 5, 2, true)
	wantVote(t, n, "Cy", 0, 4, 2, true)
	wantVote(t, n, "Di", 1, 3, 2, true) // "Di" and "di" now have the same key, so their two votes become one
	wantVote(t, n, "EVE", 0, 2, 2, true)
	n.bounds.votes = n.votes
	wantVote(t, n, "Flo", -1, 1, 3, true)
}
