package rating

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
)

// Votes that come late, from a peer or a store that has not heard of it, change nothing.
func TestLateVotesOnARemovedSubjectAreDropped(t *testing.T) {
	n := ratingNode(t)
	if _, err := n.Rate(Ballot{Subject: "spam", Vote: 1, Rater: "alice", Payer: "alice"}); err != nil {
		t.Fatal(err)
	}
	if removed, err := n.RemoveRatings("spam", false); removed != 1 || err != nil || n.rated() != 0 {
		t.Fatal(removed, err)
	}
	late := ratings.Entry{Subject: []byte("spam")}
	late.Rating.Vote(7, 1, crdt.StampAt(time.Now()))
	late.Rating.Add(crdt.SlotID{Writer: 9, Serial: 1}, 3, 0)
	learnt := 0
	n.Ratings.join(&late, crdt.StampAt(time.Now().Add(time.Hour)), false, func(uint32) { learnt++ })
	if learnt != 0 || n.LookRating("spam").Up != 0 {
		t.Errorf("%d learnt: %+v", learnt, n.LookRating("spam"))
	}
}
