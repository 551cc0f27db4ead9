package rating

import (
	"fmt"
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// The average heap of each item, in bytes.
const (
	heapPerSubject = 250 // without its name and its votes
	heapPerVote    = 25
	heapPerSlot    = 60 // of anonymous votes
)

// HeapBytes returns the heap that the ratings need, and how many subjects came from votes on this
// node and from elsewhere.
func (r *Ratings) HeapBytes() (bytes int64, own, copied uint32) {
	r.pages.RLock()
	defer r.pages.RUnlock()
	bytes = int64(len(r.subjects))*heapPerSubject + r.names + r.votes*heapPerVote + r.slots*heapPerSlot
	return bytes, r.own, uint32(len(r.subjects)) - r.own
}

// checkMemory rejects a ballot that adds an item for which --max-memory leaves no room.
func (r *Ratings) checkMemory(b *Ballot, isNewSubject bool) error {
	budget := r.Takes.Store().Budget()
	if budget.Admits(memory.Ratings) || !isNewSubject && budget.AdmitsKnown(memory.Ratings) {
		return nil
	}
	return &api.Refusal{Status: http.StatusInsufficientStorage, Detail: fmt.Sprintf("cannot add a vote on %q: this node is near its --max-memory; "+
		"existing votes can still be changed; to store more, give the nodes more memory", b.Subject)}
}
