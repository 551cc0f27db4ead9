package snapshots

import (
	"fmt"
	"maps"
	"slices"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// checkExact compares what the stores restore with what whole segments of the same moment restore.
// It does so for one node's disk, and for the shared stores. The probes get what readers will see
// after the lag, but start at once, because waiting would let refill hide differences.
func (s *history) checkExact() {
	s.heal()
	s.snapshotAtOnce()
	h := pick(s.rng, s.hosts...)
	s.logf(h, "* check")
	own := h.wholeSegments(false)
	checks := []comparison{{at: time.Now(), store: "the disk of " + h.Config.Node, whole: own, stored: []contents{h.disk.newest()}}}
	if s.primary != nil {
		c := comparison{at: time.Now(), store: "the shared stores", whole: contents{}, stored: s.viewShared((*memory).newest), isShared: true}
		for _, h := range s.hosts {
			maps.Copy(c.whole, h.wholeSegments(true))
		}
		checks = append(checks, c)
	}
	for _, c := range checks {
		s.compare(c)
	}
	for _, h := range s.hosts {
		h.process.setLatency(latency)
	}
}

// comparison is the contents of stores, and whole segments of the same moment.
type comparison struct {
	at       time.Time
	store    string
	whole    contents
	stored   []contents
	isShared bool
}

// compare fails the history for each bucket or rating that differs, unless the difference is one of
// the known ones.
func (s *history) compare(c comparison) {
	clocks, whole := clocksOf(slices.Concat(c.stored, []contents{c.whole})), maps.Clone(c.whole)
	maps.Copy(whole, clocks)
	maps.Copy(c.stored[0], clocks)
	found := s.restore(c.at, []contents{whole}, c.stored)
	byOwner := map[uint64]usages{}
	for _, name := range slices.Sorted(maps.Keys(found[0])) {
		want, got := found[0][name], found[1][name]
		if got.equals(want) || s.isKnownDifference(name, want, got) {
			continue
		}
		if c.isShared && dependsOnOldCopies(name) {
			owner := s.ownerOf(name, c.whole)
			if byOwner[owner] == nil {
				byOwner[owner] = s.restore(c.at, withBucketsOf(owner, c.stored))[0]
			}
			alone := byOwner[owner][name]
			if alone.equals(want) || s.isKnownDifference(name, want, alone) {
				s.noteKnown("older copy", name, want, got)
				continue
			}
		}
		s.fail(name, "%s restored: %v\nwhole segments restored: %v", c.store, got, want)
	}
}

// snapshotAtOnce makes all nodes save a snapshot while no virtual time passes, so that the stores
// and the nodes show the same moment.
func (s *history) snapshotAtOnce() {
	for range 60 {
		synctest.Wait()
		began := time.Now()
		if !s.mayRefundBeInFlight() && s.snapshot() && time.Since(began) == 0 {
			return
		}
		time.Sleep(round)
	}
	s.t.Fatal("the nodes cannot save a snapshot")
}

// mayRefundBeInFlight reports whether a reservation has just expired. Whole segments are no
// reference then: a record and its bucket come from different nodes, of which only one may have the
// refund.
func (s *history) mayRefundBeInFlight() bool {
	const refundedWithin = 2 * time.Second // a deadline is rounded up to a second, which then has to end
	return slices.ContainsFunc(s.expiries, func(at time.Time) bool { return time.Since(at) > 0 && time.Since(at) < refundedWithin+spread })
}

// wholeSegments packs all segments of a node, or those that it owns. It bypasses the node's
// snapshots and its tracking of changes.
func (h *host) wholeSegments(onlyOwned bool) contents {
	parts := h.Node
	data := parts.Replicated()
	for i := range data.Kinds { // these buckets lack their records, so those go into retired segments
		switch k := &data.Kinds[i]; k.ID {
		case account.ReservationsKind:
			k.Segments, k.Names, k.Prefix = 1, "r%d", "rating_bucket"
		case account.KeysKind:
			k.Segments, k.Names, k.Prefix = 1, "k%d", "rating_keys"
		}
	}
	state := replica.NewSegments(data)
	var which []int
	for i := range state.Specs() {
		if !onlyOwned || state.Owns(i) {
			which = append(which, i)
		}
	}
	values, count, clock := contents{}, map[int]int{}, state.Clock()
	emit := func(i int, payload []byte) error {
		spec := state.Specs()[i]
		v := segment.Segment{
			Name: spec.Name, Part: count[i], Cluster: h.Config.Cluster, Node: h.Config.Node, Writer: uint64(parts.Writer()),
			Sequence: 1, Time: time.Now(), Clock: clock, Payload: payload,
		}
		count[i]++
		return values.add(spec.Prefix, &v)
	}
	err := state.Pack(h.T.Context(), which, emit)
	for _, i := range which {
		if err == nil && count[i] == 0 && isBucketSegment(state.Specs()[i].Name) {
			err = emit(i, nil) // for ownerOf
		}
	}
	if err != nil {
		h.T.Fatal(err)
	}
	return values
}

func (c contents) add(prefix string, s *segment.Segment) error {
	data, err := s.Bytes()
	key := s.Key(prefix).String()
	c[key] = persist.Value{Key: key, Version: s.Sequence, Data: data}
	return err
}

// clockNode is the prefix of the node names in the segments that clocksOf returns.
const clockNode = "clock-of-"

// clocksOf returns an empty segment with the refill clock of each value. A node works out its
// downtime from all clocks that it reads, so two probes refill for the same time only if both get
// these.
func clocksOf(stores []contents) contents {
	clocks, seen := contents{}, map[string]bool{}
	for _, values := range stores {
		for _, v := range values {
			key, _ := segment.ParseKey(v.Key)
			s, _ := segment.Decode(v.Data)
			id := fmt.Sprint(s.Time.UnixMilli(), string(s.Clock))
			if seen[id] {
				continue
			}
			seen[id] = true
			s.Node, s.Part, s.Payload = clockNode+s.Node, len(clocks), nil
			_ = clocks.add(key.Prefix, s) // it was valid with a payload
		}
	}
	return clocks
}
