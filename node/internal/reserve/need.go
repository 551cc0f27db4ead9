package reserve

import (
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/support/memory"
)

const (
	heapPerFrozen  = 150 // bytes of a finished record
	heapPerHolder  = 400 // bytes of the indexes for a bucket with open records
	workingPerDebt = 550 // bytes of a record that ReadBackup keeps decoded
)

// RestoreNeed estimates the heap that the restore of one batch needs.
func (r *Reservations) RestoreNeed(batch []byte) (need memory.Need) {
	holders := map[bucketName]bool{}
	_ = reservations.Each(batch, func(in *reservations.Reservation) { // the restore reports the error
		need.Add(r.restoreNeed(in, holders))
	})
	need.Data += int64(len(holders)) * heapPerHolder
	return need
}

// restoreNeed estimates the heap for restoring one record, and adds the bucket of a new open one to
// holders.
func (r *Reservations) restoreNeed(in *reservations.Reservation, holders map[bucketName]bool) (need memory.Need) {
	theirs, key := reservation{Reservation: *in}, memory.TextBytes(len(in.Key))
	isKept := r.Wall().Unix() <= in.KeptUntil()
	r.mu.Lock()
	defer r.mu.Unlock()
	ours := r.peek(in.ID)
	if !theirs.isFinished() || ours != nil && !ours.isFinished() {
		need.Working = workingPerDebt + key
	}
	switch {
	case ours != nil || !isKept:
	case theirs.isFinished():
		need.Data = heapPerFrozen + key
	default:
		need.Data = heapPerRecord + key
		holders[bucketName{in.Limit, in.Key}] = true
	}
	return need
}
