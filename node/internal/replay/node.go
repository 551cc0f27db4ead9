package replay

import (
	"log/slog"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/private"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/refill"
)

const (
	nodeName   = "replay"
	maxBuckets = 16_000_000 // the most that a limit may have
)

// node is a cluster of one member, whose time is that of the log. Its limiters share the clocks, but no buckets.
type node struct {
	now      time.Time
	view     *gossip.View
	refill   *refill.Clock
	limiters []*limiter.Limiter

	shard    int // the next one to sweep
	requests int // since the last sweep
}

func newNode(now time.Time) *node {
	n := &node{
		now:    now,
		view:   &gossip.View{Self: nodeName, Members: []gossip.Member{{Node: nodeName}}},
		refill: refill.New(refill.Config{Lease: time.Second}),
	}
	n.refill.Tick(now, n.view)
	return n
}

func (n *node) addLimiter(limits []crdt.Definition) (*limiter.Limiter, error) {
	l, err := limiter.New(limiter.Config{
		Node: nodeName, Writer: crdt.NewWriter(nodeName, 1), Limits: limits, Refill: n.refill, Logger: slog.New(slog.DiscardHandler),
		Wall: func() time.Time { return n.now },
		View: func() *gossip.View { return n.view },
	})
	if err != nil {
		return nil, err
	}
	l.Tick(true)
	l.Begin()
	n.limiters = append(n.limiters, l)
	return l, nil
}

// advance moves the clocks to the time of the next request.
func (n *node) advance(now time.Time) {
	if !now.After(n.now) {
		return
	}
	n.now = now
	n.refill.Tick(now, n.view)
	for _, l := range n.limiters {
		l.Tick(true)
	}
}

// sweep is called for each request, and frees the buckets that are full or of past windows. It is paced by the number of keys: at a real node's
// pace, a long and quiet log would spend its time on visiting the same buckets.
func (n *node) sweep(keys int) {
	n.requests++
	if n.requests < 64+2*keys/store.Shards {
		return
	}
	for _, l := range n.limiters {
		private.Store(l).Sweep(n.shard, false)
	}
	n.shard, n.requests = (n.shard+1)%store.Shards, 0
}

// enforced returns a limit as replay plays it: it denies, needs no leader, and has a bucket for every key.
func enforced(d crdt.Definition) crdt.Definition {
	d.Strict, d.Shadow, d.MaxBuckets = false, false, maxBuckets
	return d
}

// twin returns a limit with the same rate or window that denies nothing. The peak usage of a key is the capacity that the key needs.
func twin(d *crdt.Definition) crdt.Definition {
	t := crdt.Definition{Name: d.Name, Capacity: crdt.Unlimited, Rate: d.Rate, Sliding: d.Sliding, Zone: d.Zone, Key: d.Key}
	t.SetInterval(d.Interval())
	if d.Rate == (crdt.Rate{}) && d.Window == crdt.NoWindow && d.Sliding == 0 { // such a limit is never played, but must be valid
		t.Window = crdt.Lifetime
	}
	return enforced(t)
}
