// Package replicatest brings collections from one node to another in tests, without gossip and stores.
package replicatest

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/persist/segment"
)

// Exchange sends what has changed at from, in payloads of at most max bytes, and tells how many those were.
func Exchange(t testing.TB, from, to *replica.Replica, max int) (payloads int) {
	t.Helper()
	for ids := from.Drain(nil); len(ids) > 0; payloads++ {
		payload, covered := from.Pack(nil, ids, max, gossip.Version)
		if covered < 1 || len(payload) > max && covered > 1 {
			t.Fatalf("%d items in %d bytes", covered, len(payload))
		}
		if _, err := to.Unpack(payload, nil); err != nil {
			t.Fatal(err)
		}
		ids = ids[covered:]
	}
	return payloads
}

// Sync sends all that from has, a few items at a time, as a newcomer gets it.
func Sync(t testing.TB, from, to *replica.Replica) {
	t.Helper()
	for cursor, calls := uint64(0), 0; calls == 0 || cursor != 0; calls++ {
		var ids []uint32
		if ids, cursor = from.Scan(cursor, nil, 7); len(ids) > 7 || calls > 1000 {
			t.Fatalf("%d ids, call %d", len(ids), calls)
		}
		payload, covered := from.Pack(nil, ids, 1<<20, gossip.Version)
		if _, err := to.Unpack(payload, nil); err != nil || covered != len(ids) {
			t.Fatalf("%d of %d, %v", covered, len(ids), err)
		}
	}
}

// Mend audits two nodes after an hour of rest, and sends what differs. It tells how many items the second one learnt.
func Mend(t testing.TB, from, to *replica.Replica) (learnt int) {
	t.Helper()
	from.Refill.Local.Add(int64(time.Hour))
	to.Refill.Local.Add(int64(time.Hour))
	point := from.AuditPoint(nil)
	theirs := map[[2]uint64]bool{}
	var ids []uint32
	audited := 0
	err := errors.Join(
		to.AuditItems(point, gossip.Version, func(_ uint32, name, state uint64) { theirs[[2]uint64{name, state}] = true }),
		from.AuditItems(point, gossip.Version, func(id uint32, name, state uint64) {
			if state == 0 {
				return
			}
			audited++
			if !theirs[[2]uint64{name, state}] {
				ids = append(ids, id)
			}
		}))
	if err != nil || audited == 0 {
		t.Fatal("nothing was audited: ", err)
	}
	if len(ids) == 0 {
		return 0
	}
	payload, _ := from.Pack(nil, ids, 1<<20, gossip.Version)
	news, err := to.Unpack(payload, nil)
	if err != nil {
		t.Fatal(err)
	}
	return len(news)
}

// Stored is the batches of each segment.
type Stored map[int][][]byte

// Store packs some segments; none: all.
func Store(t testing.TB, g *replica.Segments, which ...int) Stored {
	t.Helper()
	if len(which) == 0 {
		for i := range g.Specs() {
			which = append(which, i)
		}
	}
	out := Stored{}
	err := g.Pack(t.Context(), which, func(segment int, batch []byte) error {
		out[segment] = append(out[segment], slices.Clone(batch))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// Restore joins what was stored at a time, with a refill clock.
func (s Stored) Restore(t testing.TB, g *replica.Segments, clock []byte, at time.Time) {
	t.Helper()
	for _, i := range slices.Sorted(maps.Keys(s)) {
		for part, batch := range s[i] {
			if err := g.Join(&segment.Segment{Name: g.Specs()[i].Name, Part: part, Clock: clock, Time: at, Payload: batch}); err != nil {
				t.Fatal(err)
			}
		}
	}
}
