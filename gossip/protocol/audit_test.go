package protocol

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt/wire/varint"
)

// busyPair returns two distant nodes that start no audit by themselves, and a function that changes
// 200 of their 5,000 items a second.
func busyPair(t *testing.T, version int) (c *cluster, a, b *testNode, load func(time.Duration)) {
	c = newCluster(t, 3)
	c.link.delay = 75 * time.Millisecond
	c.setup = func(cfg *Config) {
		cfg.AuditEvery = time.Hour
		cfg.Announced = announcing(version)
	}
	c.grow(2)
	load = func(lasts time.Duration) {
		for range lasts / (5 * time.Millisecond) {
			c.nodes[c.rng.IntN(2)].set(c.rng.Uint32N(5000), uint64(c.now.UnixMilli()))
			c.run(5 * time.Millisecond)
		}
	}
	load(20 * time.Second)
	return c, c.nodes[0], c.nodes[1], load
}

func TestAnAuditOfBusyNodesSendsNoItems(t *testing.T) {
	c, a, b, load := busyPair(t, Version)
	for range 5 {
		a.audit.next, b.audit.started = c.now, map[string]int{}
		load(time.Second)
		if b.peers[0].auditID == 0 { // it still is the ID of the digests if a has wanted nothing
			t.Fatal("no checksums differed, or items were exchanged")
		}
	}
	if a.repairs+b.repairs > 0 {
		t.Errorf("%d and %d repairs", a.repairs, b.repairs)
	}
}

func TestOneAuditOfBusyNodesRepairsEveryRange(t *testing.T) {
	c, a, b, load := busyPair(t, Version)
	for i := range uint32(auditRanges) {
		a.plant(10*auditRanges+i, 1) // b lacks it
		b.plant(11*auditRanges+i, 1) // a lacks it
		a.plant(12*auditRanges+i, uint64(1+i%2))
		b.plant(12*auditRanges+i, uint64(2-i%2))
	}
	a.audit.next = c.now
	load(time.Second)
	c.equal(time.Second)
	if want := 3 * auditRanges / 2; a.repairs != want || b.repairs != want {
		t.Errorf("%d and %d repairs, want %d each", a.repairs, b.repairs, want)
	}
}

func TestAnAuditIsAnsweredAfterASilence(t *testing.T) {
	c, a, b, _ := busyPair(t, Version)
	a.plant(9999, 1)
	c.cuts[[2]string{"a", "b"}] = true
	c.until(time.Second, "b misses a", func() bool { return b.peers[0].hears == nil })
	clear(c.cuts)
	a.audit.next = c.now
	c.equal(5 * time.Second)
}

func TestAPeerOfUnknownVersionIsAudited(t *testing.T) {
	c, a, _, _ := busyPair(t, 0)
	a.plant(9999, 1)
	a.audit.next = c.now
	c.equal(5 * time.Second)
}

// countlessItems has more items than fit into one message of digests.
type countlessItems struct{ *items }

func (countlessItems) AuditItems(_ []byte, _ int, each func(id uint32, name, state uint64)) error {
	for i := range uint32(maxDigests + maxDigests/2) {
		each(i, uint64(i), 1<<40)
	}
	return nil
}

func TestDigestsCoverWholeRangesWithinTheirLimit(t *testing.T) {
	a := newCluster(t, 1).grow(2)[0]
	a.cfg.State = countlessItems{a.items}
	m := auditMessage{id: 1}
	for i := range uint64(auditRanges) {
		m.ranges = append(m.ranges, i)
	}
	a.sendDigests(a.peers[0], &m)
	const perRange = (maxDigests + maxDigests/2) / auditRanges
	if len(m.digests) > maxDigests || len(m.digests) < maxDigests/2 || len(m.digests) != perRange*len(m.ranges) {
		t.Errorf("%d digests for %d ranges of %d items", len(m.digests), len(m.ranges), perRange)
	}
	if slices.Max(m.ranges) < auditRanges*9/10 {
		t.Error("only the first ranges are covered")
	}
}

func TestDigestsGolden(t *testing.T) {
	const golden = "0000000000000008036e6f77020007020000000700000000000004000000002a6d696e65"
	m := sampleDigests()
	if got := fmt.Sprintf("%x", m.encodeDigests()); got != golden {
		t.Errorf("got  %s\nwant %s", got, golden)
	}
	for _, isSorted := range []bool{true, false} {
		r := reader{varint.NewReader(m.encodeDigests())}
		if got := r.auditDigests(); r.Failed() == isSorted || !slices.Equal(got.digests, m.digests) {
			t.Errorf("%x decodes as %x; rejected: %v", m.digests, got.digests, r.Failed())
		}
		slices.Reverse(m.digests)
	}
}

func sampleDigests() *auditMessage {
	digests := []digest{newDigest(7, 0), newDigest(auditRanges, 42<<32)}
	return &auditMessage{id: 8, point: []byte("now"), ranges: []uint64{0, 7}, digests: digests, items: []byte("mine")}
}
