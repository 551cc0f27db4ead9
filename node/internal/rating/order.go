package rating

import (
	"cmp"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// Of a rater's votes, the one with the highest stamp counts on every node. Only the caller knows
// their order: a node may read an abandoned request late, and may not have the previous vote yet. So
// a caller may send the time of a vote, the same with each retry.
//
// No such time keeps later votes out. It may be only a little ahead of the node's clock. A vote
// without a time is stamped after the stored one. A vote with an earlier time is told which time
// would count, and a caller that finds this in its own future repeats the vote with it. The node
// cannot decide that, because it cannot tell a slow clock from a delayed request.

// maxCallerAhead is how far a caller's time may be ahead of the node's. It bounds how long such a
// vote wins over later ones on nodes that do not have it yet.
const maxCallerAhead = time.Minute

// minCallerTime rejects a time in seconds or milliseconds, and keeps votes after all imports.
var minCallerTime = time.Date(1974, time.January, 1, 0, 0, 0, 0, time.UTC)

// stampAt keeps the microseconds in the bits below the milliseconds. Earlier releases only count
// changes within a millisecond there.
func stampAt(t time.Time) crdt.Stamp {
	return crdt.StampAt(t) + crdt.Stamp(t.Nanosecond()/1000%1000)
}

// lastVote is what a node holds of one rater on one subject.
type lastVote struct {
	exists bool
	value  int
	stamp  crdt.Stamp
}

// lastVote combines a rater's registers. sub may be nil. Caller holds the lock.
func (sub *subject) lastVote(at registers) (last lastVote) {
	if sub == nil {
		return last
	}
	if v, ok := sub.page(at.normal).Get(at.normal); ok {
		last = lastVote{true, v.Value(), v.Stamp()}
	}
	if at.spelled == at.normal {
		return last
	}
	if v, ok := sub.page(at.spelled).Get(at.spelled); ok {
		last = lastVote{true, cmp.Or(last.value, v.Value()), max(last.stamp, v.Stamp())}
	}
	return last
}

// supersedes reports whether a vote comes too late. The same vote with the same stamp is a retry.
func (last lastVote) supersedes(stamp crdt.Stamp, value int) bool {
	return stamp < last.stamp || stamp == last.stamp && value != last.value
}

// timeAfter returns the first microsecond with a higher stamp.
func (last lastVote) timeAfter() time.Time {
	micros := min(last.stamp&(1<<crdt.StampBits-1), 999) + 1
	return last.stamp.Time().Add(time.Duration(micros) * time.Microsecond)
}

// stampAfter returns the stamp for a vote without a time.
func (last lastVote) stampAfter(now time.Time) crdt.Stamp { return max(stampAt(now), last.stamp+1) }

// stampFor returns the stamp for a vote that was cast at a time, which may be zero. timeAfter is
// always accepted, because the stored vote may come from a node whose clock is far ahead.
func (last lastVote) stampFor(cast, now time.Time) (crdt.Stamp, error) {
	switch {
	case cast.IsZero():
		return last.stampAfter(now), nil
	case cast.Before(minCallerTime):
		return 0, api.Refuse("the time of the vote is before 1974; send microseconds of Unix time, such as %d", now.UnixMicro())
	case cast.Sub(now) > maxCallerAhead && cast.After(last.timeAfter()):
		return 0, api.Refuse("the time of the vote is more than a minute ahead of this node's, which is %d microseconds of Unix time; correct the unit or the clock", now.UnixMicro())
	}
	return stampAt(cast), nil
}
