package storage

import (
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/persist/snapshot"
)

// These segments are no longer written. They are still read, because a store may have no other copy
// of their items, and then deleted, because they hold the names of customers. Their names are never
// reused.
//
//	rating_plans:c00 to c15   plans and blocks in the legacy format; now in the accounts' segments
//	rating_bucket:r0 to r3    reservations; now stored with their buckets
//	rating_keys:k0 to k3      idempotency keys; likewise
const (
	recordSegments = 4 // of reservations, and of idempotency keys

	// redundantRecords is where the sequence numbers of a writer start if it stores records both in
	// their own segments and with their buckets. Only the latter are of the same moment as the buckets.
	redundantRecords = 1 << 32
)

// addRetired appends the retired segments to s.specs.
func (s *state) addRetired() {
	cfg := &s.service.cfg
	add := func(prefix, name string, retired *snapshot.Retired, load func([]byte) error) {
		s.specs = append(s.specs, snapshot.SegmentSpec{Name: name, Prefix: prefix, Retired: retired})
		s.loadRetired[name] = load
	}
	loadPlans := func(batch []byte) error { return cfg.Accounts.Customers.LoadLegacy(batch) }
	for i, accounts := range s.segmentsOf(func(k replica.Kind) bool { return k.ID == account.RecordsKind }) {
		add("rating_plans", fmt.Sprintf("c%02d", i), &snapshot.Retired{Successors: []int{accounts}}, loadPlans) // both use the same hash
	}
	loadRecords := func(batch []byte) error { return cfg.Reservations.Items().Load(batch, time.Time{}, crdt.Readings{}) }
	records := &snapshot.Retired{
		Successors:     s.segmentsOf(func(k replica.Kind) bool { return BucketsOf(k) != nil }),
		RedundantAfter: redundantRecords,
	}
	for i := range recordSegments {
		add("rating_bucket", fmt.Sprint("r", i), records, loadRecords)
		add("rating_keys", fmt.Sprint("k", i), records, loadRecords)
	}
}

// segmentsOf returns the numbers of the segments of the selected kinds.
func (s *state) segmentsOf(selected func(replica.Kind) bool) (numbers []int) {
	first := 0
	for _, kind := range s.Kinds {
		for i := range kind.Segments {
			if selected(kind) {
				numbers = append(numbers, first+i)
			}
		}
		first += kind.Segments
	}
	return numbers
}

// Join is like Segments.Join, but also reads the retired segments.
func (s *state) Join(v *segment.Segment) error {
	load := s.loadRetired[v.Name]
	if load == nil || len(v.Payload) == 0 {
		return s.Segments.Join(v)
	}
	if err := s.Segments.Join(&segment.Segment{Clock: v.Clock, Time: v.Time}); err != nil {
		return err
	}
	return load(v.Payload)
}
