package webhook

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// A denial does not change any bucket, so other nodes cannot see it. The node that denied the
// request records the denial and sends quota.denied itself.

// maxDenials is the maximum size of denials.waiting and of denials.sent. When a map is full, a new
// key replaces a random one.
const maxDenials = 10_000

type denial struct {
	cost     int64 // the highest cost that was denied
	erasedAt crdt.Stamp
}

type denials struct {
	mu      sync.RWMutex
	waiting map[bucketID]denial
	sent    map[bucketID]epochEvent // the last event sent for each key, since buckets have no marker for denials
}

func deniedID(l *limit.Limit, key string) bucketID {
	id := bucketID{limit: l.Name, key: key, denied: true}
	if hasEvents(l) {
		id.window = l.First
	}
	return id
}

// NoteDenial records that a quota, or the spending chain that starts with it, denied a request for
// cost tokens while its bucket had level tokens left. It does not allocate if the key already has a
// pending denial of at least that cost.
func (s *Sender) NoteDenial(l *limit.Limit, key string, cost int64, level crdt.Milli) {
	if s.receiver.Load() == nil || !hasEvents(l) && l.Then == "" {
		return
	}
	t, id := &s.denials, deniedID(l, key)
	t.mu.RLock()
	known, crowded := t.waiting[id].cost >= cost, len(t.waiting) >= maxDenials/2
	t.mu.RUnlock()
	// quota.denied is sent only if tokens remain. Denials by empty buckets rarely lead to an event,
	// so they must not displace the others.
	if known || crowded && level < crdt.Token {
		return
	}
	id.key = strings.Clone(key) // the key may point into a request's buffer
	erasedAt := l.Erasure(id.key).At
	t.mu.Lock()
	defer t.mu.Unlock()
	putBounded(t.waiting, id, denial{max(cost, t.waiting[id].cost), erasedAt})
}

func putBounded[V any](m map[bucketID]V, id bucketID, v V) {
	if _, known := m[id]; !known && len(m) >= maxDenials {
		for other := range m {
			delete(m, other)
			break
		}
	}
	m[id] = v
}

func (t *denials) markSent(id bucketID, e epochEvent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.waiting, id)
	putBounded(t.sent, id, e)
}

// eachDenial visits the denials that have an event. It forgets the others, and the keys of erased
// customers and past windows.
func (s *Sender) eachDenial(visit func(bucketID, *due)) {
	t := &s.denials
	t.mu.RLock()
	waiting, sent := maps.Clone(t.waiting), maps.Clone(t.sent)
	t.mu.RUnlock()
	for id := range waiting {
		if d := s.inspectDenial(id); len(d.events) > 0 {
			delete(waiting, id)
			visit(id, &d)
		}
	}
	maps.DeleteFunc(sent, func(id bucketID, e epochEvent) bool { return s.deniedBy(id, e.erasedAt) != nil })
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.waiting, func(id bucketID, d denial) bool { return waiting[id] == d })
	maps.DeleteFunc(t.sent, func(id bucketID, e epochEvent) bool { return sent[id] == e })
}

// deniedBy returns the quota of a denial, or nil if its window has ended or its customer has been
// erased since.
func (s *Sender) deniedBy(id bucketID, erasedAt crdt.Stamp) *limit.Limit {
	l := s.cfg.Limiter.Find(id.limit)
	if l == nil || l.Shadow || deniedID(l, id.key) != id || l.Erasure(id.key).At != erasedAt {
		return nil
	}
	return l
}

// inspectDenial returns the quota.denied event for a denial if the denied cost exceeds the tokens
// that remain in its spending chain, counting only confirmed usage. The event is sent again after a
// top-up, a reset or a new window of any quota in the chain.
func (s *Sender) inspectDenial(id bucketID) (d due) {
	s.denials.mu.RLock()
	denied, sent := s.denials.waiting[id], s.denials.sent[id]
	s.denials.mu.RUnlock()
	if d.window = s.deniedBy(id, denied.erasedAt); d.window == nil {
		return d
	}
	d.epoch.erasedAt = denied.erasedAt
	chain, e := s.cfg.Limiter.InForce().AppendChain(nil, d.window), event{marker: unmarked}
	for i, quota := range chain {
		l, b := s.cfg.Limiter.CopyBucket(quota, id.key)
		if l == nil {
			l = quota.For(id.key)
		}
		if l.Unlimited {
			return d
		}
		used, _ := s.cfg.Reservations.Confirmed(quota, id.key)
		gross, bought := s.grossCapacity(l, id.key)
		d.remaining += (l.Effective() - used).Whole()
		e.mark += gross
		e.bought += bought
		d.epoch.resetAt = max(d.epoch.resetAt, b.EpochAt())
		if i == 0 {
			d.usage = usageOf(quota, l, id.key, used)
		} else if quota.Previous() != nil {
			d.epoch.resetAt = max(d.epoch.resetAt, quota.Start().UnixMilli())
		}
	}
	isNew := sent.epoch != d.epoch || sent.mark < e.mark || sent.bought < e.bought
	if isNew && d.remaining > 0 && denied.cost > d.remaining && slices.ContainsFunc(chain, hasEvents) {
		d.events, d.usage.Cost = []event{e}, denied.cost
	}
	return d
}
