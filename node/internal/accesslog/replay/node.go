package replay

import (
	"log/slog"
	"net/netip"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/store"
)

const (
	nodeName   = "replay"
	maxBuckets = 16_000_000 // the largest valid value of max_buckets
)

// node is a cluster of one member, whose time is that of the log. Its limiters share the clocks,
// but no buckets.
type node struct {
	now      time.Time
	view     *gossip.View
	refill   *refill.Clock
	limiters []*limiter.Limiter
	proxies  []netip.Prefix

	shard    int // the next shard to sweep
	requests int // the number of requests since the last sweep
}

func newNode(now time.Time, proxies []netip.Prefix) *node {
	n := &node{
		now:     now,
		proxies: proxies,
		view:    &gossip.View{Self: nodeName, Members: []gossip.Member{{Node: nodeName}}},
		refill:  refill.New(refill.Config{Lease: time.Second}),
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
	l.SetProxies(n.proxies)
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

// sweep frees the buckets that are full or belong to past windows. It is called for each request,
// and sweeps one shard at an interval that grows with the number of keys. Sweeping by time, as a
// real node does, would make a long and quiet log visit the same buckets over and over.
func (n *node) sweep(keys int) {
	n.requests++
	if n.requests < 64+2*keys/store.Shards {
		return
	}
	for _, l := range n.limiters {
		l.Store().Sweep(n.shard, false)
	}
	n.shard, n.requests = (n.shard+1)%store.Shards, 0
}

// enforced returns the limit d as a replay uses it: not in shadow mode, not strict (so that it
// needs no leader), and with room for a bucket for every key.
func enforced(d crdt.Definition) crdt.Definition {
	d.Strict = false
	d.Shadow = false
	d.MaxBuckets = maxBuckets
	return d
}

// twin returns a limit with the same rate or window as d, but with unlimited capacity. A key's peak
// usage in the twin is the capacity that the key needs.
func twin(d *crdt.Definition) crdt.Definition {
	t := crdt.Definition{Name: d.Name, Capacity: crdt.Unlimited, Rate: d.Rate, Sliding: d.Sliding, Zone: d.Zone, Key: d.Key, CountWhen: d.CountWhen}
	t.SetInterval(d.Interval())
	if d.Rate == (crdt.Rate{}) && d.Window == crdt.NoWindow && d.Sliding == 0 { // such a limit is never played, but must be valid
		t.Window = crdt.Lifetime
	}
	return enforced(t)
}
