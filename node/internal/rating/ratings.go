// Package rating counts what people say about subjects, and ranks them.
package rating

import (
	"cmp"
	"math/bits"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/rating/ranking"
	"github.com/openclaw/edge/node/internal/replica/delta"
	"github.com/openclaw/edge/node/internal/replica/items"
)

// Ratings is what people said about subjects: beside the buckets, with items of its own for
// gossip (collection.go) and segments of its own for the stores (saved.go).
// Nothing is ever evicted, so there are bounds; what is beyond them is refused.
//
//	subjects, by name: up, down, rank ─▶ page, page, …: crdt.Rating each
//	└─ ordered by their votes: package ranking
//
// A subject's named votes lie in pages by the low bits of the rater's hash (linear hashing: a
// page more for every pageVotes votes), so that one vote on a subject with a million raters
// sends some pageVotes registers and not a million. Pages are this node's own affair: what
// travels is a part of a rating, which joins wherever it comes to.
//
// One lock guards all of it. More of them would not help: each vote passes through the one
// goroutine of gossip on every other node.
type Ratings struct {
	Config
	bounds  bounds
	changed atomic.Uint64 // segments, as a set
	counts  counters
	limit   atomic.Pointer[string] // replaces Config.Limit; see SetRatingsLimit

	pages    items.Table[votePage] // its lock guards what follows, too
	subjects map[string]*subject
	removed  int64  // of the subjects; see remover
	votes    int64  // registers, withdrawn ones included
	slots    int64  // of anonymous votes
	names    int64  // the bytes of all subjects' names
	own      uint32 // the subjects that votes on this node have added
	ranking  *ranking.Index
	unranked []*subject  // changed since they were ranked; see rank.go
	marks    delta.Marks // the pages that have changed, for snapshots
	cleared  uint64      // the segments from which votes were removed since the last snapshot, as a set
}

// bounds are how much there may be. What peers admitted meanwhile is kept up to a quarter
// beyond them.
type bounds struct {
	subjects int64 // some 300 bytes each
	votes    int64 // named ones on all subjects: 16 to 32 bytes each
	raters   int32 // named ones on one subject
}

var defaultBounds = bounds{subjects: 2_000_000, votes: 20_000_000, raters: 1_000_000}

func (b bounds) ofPeers() bounds {
	return bounds{b.subjects + b.subjects/4, b.votes + b.votes/4, b.raters + b.raters/4}
}

// counters is for the metrics.
type counters struct {
	counted, unchanged, limited, full atomic.Uint64 // requests to rate
	early, noMemory                   atomic.Uint64 // votes of peers
}

func (c *counters) recorded(changed bool) {
	if changed {
		c.counted.Add(1)
	} else {
		c.unchanged.Add(1)
	}
}

// pageVotes is how many votes a page has on average, before there is one more.
const pageVotes = 32

// votePage is one item of gossip.
type votePage struct {
	ratings.Rating
	of      *subject
	place   uint32
	changed int64 // ns of the refill clock's local time: what has rested is audited
}

type subject struct {
	votePage   // the first, and most have no other; anonymous votes are in it
	more       []*votePage
	totals                   // of all pages
	entry      ranking.Entry // the name, and the totals by which it was last ranked
	held       int32         // registers of all pages
	segment    uint8
	isUnranked bool // it is in Ratings.unranked
}

// Config is what ratings need to know.
type Config struct {
	Limit  string // that votes take from
	Takes  *limiter.Limiter
	Refill *refill.Clock
	Writer crdt.Writer
	Wall   func() time.Time // the clock that votes are stamped by
	Quiet  time.Duration    // after a change every node has it

	Dropped *dropped.Recorder // nil: dropped votes are not recorded
}

// New is without any.
func New(cfg Config) *Ratings {
	return &Ratings{Config: cfg, bounds: defaultBounds, subjects: make(map[string]*subject), ranking: ranking.New()}
}

// SetRatingsLimit changes the limit that votes take from.
func (r *Ratings) SetRatingsLimit(name string) { r.limit.Store(&name) }

// RatingsLimit returns the name of the limit that votes take from.
func (r *Ratings) RatingsLimit() string { return *cmp.Or(r.limit.Load(), &r.Limit) }

// local is a time that only goes on while the node runs.
func (r *Ratings) local() int64 { return r.Refill.Local.Load() }

// rated is how many subjects there are, without the removed ones. Caller holds the lock.
func (r *Ratings) rated() int64 { return int64(len(r.subjects)) - r.removed }

// ratingSegmentOf is the same on every node and for good.
func ratingSegmentOf(name string) uint8 {
	return uint8(xxhash.Sum64String(name) >> (64 - ratingSegmentBits))
}

// getOrCreate finds a subject or makes it; nil: there are too many. Caller holds the lock.
func (r *Ratings) getOrCreate(name string, most int64) *subject {
	if sub := r.subjects[name]; sub != nil {
		return sub
	}
	if r.rated() >= most {
		return nil
	}
	name = strings.Clone(name)
	sub := &subject{entry: ranking.Entry{Subject: name}, segment: ratingSegmentOf(name)}
	sub.of = sub
	sub.place = r.pages.Add(&sub.votePage)
	r.subjects[name] = sub
	r.names += int64(len(name))
	return sub
}

// page is where a rater's vote belongs.
func (sub *subject) page(rater uint64) *votePage {
	n := uint64(1 + len(sub.more))
	i := rater & (1<<bits.Len64(n) - 1)
	if i >= n {
		i = rater & (1<<(bits.Len64(n)-1) - 1)
	}
	if i == 0 {
		return &sub.votePage
	}
	return sub.more[i-1]
}

// split gives the subject one more page when its pages are full. The new one is told as a change
// of this node's own: an id noted for the old page no longer stands for all that it did.
func (r *Ratings) split(sub *subject) {
	n := uint64(1 + len(sub.more))
	if uint64(sub.held) <= n*pageVotes {
		return
	}
	high := uint64(1) << (bits.Len64(n) - 1)
	from := &sub.votePage
	if i := n - high; i > 0 {
		from = sub.more[i-1]
	}
	p := &votePage{Rating: from.Split(2*high-1, n), of: sub}
	p.place = r.pages.Add(p)
	sub.more = append(sub.more, p)
	r.marks.Add(p.place) // it may have votes that are not saved yet
	r.touch(p)
}

// touch notes that the next round is to send a page.
func (r *Ratings) touch(p *votePage) {
	p.changed = r.local()
	r.pages.Touch(p.place)
}

type totals struct{ up, down int64 }

// change does something to a page. If that changed it, the totals and the counts follow.
func (r *Ratings) change(p *votePage, do func() bool) bool {
	up, down := p.Counts()
	held, slots := len(p.Votes()), len(p.Slots())
	if !do() {
		return false
	}
	p.changed = r.local()
	sub, grown := p.of, len(p.Votes())-held
	nowUp, nowDown := p.Counts()
	sub.held += int32(grown)
	r.votes += int64(grown)
	r.slots += int64(len(p.Slots()) - slots)
	sub.up += nowUp - up
	sub.down += nowDown - down
	r.rankLater(sub)
	r.marks.Add(p.place)
	r.changed.Or(1 << sub.segment)
	return true
}

// maxAhead is how far beyond this node's wall clock a peer's vote may be stamped. Further ones
// are refused and counted: nothing but a vote later still would ever win over them. When the
// clock is mended that is wrong, be it theirs or ours, the audit brings what was refused.
const maxAhead = 24 * time.Hour
