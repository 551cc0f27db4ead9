package rating

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/internal/support/memory"
)

func subjectBytes(nameLength int) int64 { return heapPerSubject + memory.TextBytes(nameLength) }

// RestoreNeeds returns a function that estimates what each batch of one backup needs.
func (r *Ratings) RestoreNeeds() func(batch []byte) memory.Need {
	// A subject has an entry for each page. The batches of a segment have a 64th of the subjects,
	// so a small cache lets nearly all count once.
	counted := make([]uint64, 1<<16)
	return func(batch []byte) (need memory.Need) {
		_ = ratings.Each(batch, func(e *ratings.Entry) { // the restore reports the error
			r.pages.RLock()
			defer r.pages.RUnlock()
			sub := r.subjects[string(e.Subject)]
			if hash := xxhash.Sum64(e.Subject); sub == nil && counted[uint16(hash)] != hash {
				counted[uint16(hash)] = hash
				need.Data += subjectBytes(len(e.Subject))
			}
			need.Data += sub.growth(&e.Rating)
		})
		return need
	}
}

// growth returns the heap of the votes and slots that a subject lacks. sub may be nil. Caller holds
// the lock.
func (sub *subject) growth(in *ratings.Rating) (bytes int64) {
	if sub.isRemoved() {
		return 0
	}
	for _, v := range in.Votes() {
		if sub == nil || !sub.page(v.Rater).Has(v.Rater) {
			bytes += heapPerVote
		}
	}
	for _, slot := range in.Slots() {
		if sub == nil || !slices.ContainsFunc(sub.Slots(), func(s crdt.Slot) bool { return s.SlotID == slot.SlotID }) {
			bytes += heapPerSlot
		}
	}
	return bytes
}
