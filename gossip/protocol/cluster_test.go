package protocol

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
)

// cluster runs nodes on a simulated network in steps of one millisecond, and records what they send
// each other.
type cluster struct {
	t     testing.TB
	now   time.Time
	mark  time.Time // transcript times are relative to it
	lines []string
	sum   uint32 // checksum of all frames that were sent
	nodes []*testNode
	wires map[time.Time][]func() // deliveries, by arrival time
	rng   *rand.Rand
	link  link               // properties of the links between all nodes
	cuts  map[[2]string]bool // broken links, as {from, to}
	lose  map[[2]string]int  // for each link, how many of the next packets with items to drop
	seq   uint64             // for unique writers
	setup func(*Config)      // adjusts the config of each node that is started; may be nil

	streamRate int               // bytes a second that the streams on one link share; 0: unlimited
	streams    map[[2]string]int // how many are under way on each link
}

type link struct {
	delay, jitter   time.Duration
	loss, duplicate float64
}

type testNode struct {
	*Node
	*items
	c       *cluster
	name    string
	offset  time.Duration // shifts this node's ticks within a round
	dropped map[Drop]int
	repairs int
	sent    int // number of items sent
	frames  int
	bytes   int
}

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func newCluster(t testing.TB, seed uint64) *cluster {
	return &cluster{t: t, now: epoch, mark: epoch, wires: map[time.Time][]func(){}, rng: rand.New(rand.NewPCG(seed, 1)),
		cuts: map[[2]string]bool{}, lose: map[[2]string]int{}, streams: map[[2]string]int{}}
}

// start starts a node that knows the saved roster, and joins the others that it reaches.
func (c *cluster) start(name string, saved ...Entry) *testNode {
	c.seq++
	number := int(name[0] - 'a')
	n := &testNode{c: c, name: name, offset: time.Duration(number) * 7 % 50 * time.Millisecond, dropped: map[Drop]int{}}
	n.items = &items{c: c, ids: map[uint32]uint32{}, dirty: map[uint32]bool{}}
	cfg := Config{Cluster: "test", Node: name, Region: "here", Writer: 1000*uint64(number+1) + c.seq, Addr: c.addr(name),
		RoundRegion: 50 * time.Millisecond, RoundWAN: 200 * time.Millisecond, Lease: 3 * time.Second, AuditEvery: 3 * time.Minute,
		State: n.items, Announced: announcing(Version)}
	if c.setup != nil {
		c.setup(&cfg)
	}
	n.Node = New(cfg, c.now, saved)
	c.nodes = append(c.nodes, n)
	n.exchange()
	n.Join(c.now)
	n.exchange()
	return n
}

// announcing returns a Config.Announced for which all nodes have one version. 0 means unknown.
func announcing(version int) func(string, uint64) (int, bool) {
	return func(string, uint64) (int, bool) { return version, version > 0 }
}

func (c *cluster) addr(name string) string { return fmt.Sprintf("10.0.0.%d:7946", name[0]-'a'+1) }

// exchange swaps rosters with all nodes in reach, as a join by memberlist does.
func (n *testNode) exchange() {
	for _, o := range slices.Clone(n.c.nodes) {
		if o == n || n.c.cuts[[2]string{n.name, o.name}] || n.c.cuts[[2]string{o.name, n.name}] {
			continue
		}
		ours, theirs := n.Roster(), o.Roster()
		if len(theirs) > 0 {
			n.MergeRoster(n.c.now, theirs)
			n.carryOut()
		}
		if len(ours) > 0 {
			o.MergeRoster(n.c.now, ours)
			o.carryOut()
		}
	}
}

// grow starts nodes a, b, c…, and waits until all agree.
func (c *cluster) grow(count int) []*testNode {
	c.t.Helper()
	for i := range count {
		n := c.start(string(rune('a' + i)))
		c.until(5*time.Second, "the new node is synced", func() bool { return n.View().Phase == Synced })
	}
	c.agree(count)
	return c.nodes
}

func (c *cluster) agree(count int) {
	c.t.Helper()
	c.until(20*time.Second, "all nodes agree on the members", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *testNode) bool {
			v := n.View()
			return len(v.Members) != count || v.Roster != c.nodes[0].View().Roster || v.Phase != Synced
		})
	})
}

// run advances the simulated time by d.
func (c *cluster) run(d time.Duration) {
	for end := c.now.Add(d); c.now.Before(end); {
		c.now = c.now.Add(time.Millisecond)
		for _, arrive := range c.wires[c.now] {
			arrive()
		}
		delete(c.wires, c.now)
		age := c.now.Sub(epoch)
		for _, n := range slices.Clone(c.nodes) {
			if (age-n.offset)%(50*time.Millisecond) == 0 {
				n.Tick(c.now)
				n.carryOut()
			}
			if (age-n.offset)%(2*time.Second) == 0 && slices.ContainsFunc(n.peers, n.silent) {
				n.exchange()
			}
		}
	}
}

// carryOut acts on the node's Output, as package gossip does after each call.
func (n *testNode) carryOut() {
	c, out := n.c, n.Output()
	for _, r := range out.Log {
		if r.Level >= slog.LevelInfo {
			text := r.Message
			r.Attrs(func(a slog.Attr) bool { text += " " + a.String(); return true })
			c.write("%s: %s", n.name, text)
		}
	}
	for _, why := range out.Dropped {
		n.dropped[why]++
	}
	n.repairs += out.Repairs
	for _, m := range out.Messages {
		n.sent += m.Items
		n.frames++
		n.bytes += len(m.Frame)
		n.transmit(m)
	}
	if out.Rival {
		if slices.ContainsFunc(c.nodes, func(o *testNode) bool { return o != n && o.name == n.name }) {
			n.stop(errors.New("another node has this name"))
			return
		}
		n.Join(c.now)
		n.carryOut()
	}
	if done, err := n.Done(); done {
		n.stop(err)
	}
}

func (n *testNode) stop(err error) {
	n.c.nodes = slices.DeleteFunc(n.c.nodes, func(o *testNode) bool { return o == n })
	n.c.write("%s: stopped%s", n.name, strings.TrimSuffix(fmt.Sprint(": ", err), ": <nil>"))
}

func (n *testNode) transmit(m Message) {
	c, way := n.c, [2]string{n.name, m.To.Node}
	text := describe(m.Frame)
	c.sum = crc32.Update(c.sum, castagnoli, m.Frame)
	lost := c.cuts[way]
	if !m.Stream && !lost {
		lost = c.rng.Float64() < c.link.loss || m.Items > 0 && c.lose[way] > 0
		if m.Items > 0 && c.lose[way] > 0 {
			c.lose[way]--
		}
	}
	if text != "" && (!lost || m.Items > 0) {
		if m.Stream {
			text = "[stream] " + text
		}
		if lost {
			text += "   (lost)"
		}
		c.write("%s → %s  %s", n.name, m.To.Node, text)
	}
	delay := c.link.delay
	if c.link.jitter > 0 {
		delay += time.Duration(c.rng.Int64N(int64(c.link.jitter)))
	}
	if m.Stream {
		delay *= 3 // a stream needs a handshake first
		if lost {
			delay = time.Second
		}
		c.after(delay, func() {
			n.StreamEnded(c.now, m, !lost)
			n.carryOut()
		})
	}
	if m.Stream && !lost && c.streamRate > 0 {
		c.after(delay, func() { c.trickle(way, m) })
		return
	}
	copies := 1
	if c.link.duplicate > 0 && c.rng.Float64() < c.link.duplicate {
		copies = 2
	}
	for range copies {
		if !lost {
			c.after(delay, func() { c.arrive(m) })
		}
	}
}

// trickle delivers a stream at its share of streamRate, unless that takes longer than a receiver waits.
func (c *cluster) trickle(way [2]string, m Message) {
	left, deadline := len(m.Frame), c.now.Add(5*time.Second)
	c.streams[way]++
	var step func()
	step = func() {
		if left > 0 && c.now.Before(deadline) {
			left -= c.streamRate / 100 / c.streams[way]
			c.after(10*time.Millisecond, step)
			return
		}
		c.streams[way]--
		if left <= 0 && !c.cuts[way] {
			c.arrive(m)
		}
	}
	step()
}

// after schedules f to run after d, at the earliest in the next millisecond.
func (c *cluster) after(d time.Duration, f func()) {
	at := c.now.Add(max(d.Truncate(time.Millisecond), time.Millisecond))
	c.wires[at] = append(c.wires[at], f)
}

func (c *cluster) arrive(m Message) {
	for _, n := range slices.Clone(c.nodes) {
		if n.cfg.Addr == m.To.Addr {
			n.receive(m.Frame)
		}
	}
}

func (n *testNode) receive(frame []byte) {
	n.Receive(n.c.now, n.c.now, frame)
	for _, why := range n.out.Dropped {
		n.c.write("%s: dropped (%s)", n.name, why)
	}
	n.carryOut()
}

func (c *cluster) write(format string, args ...any) {
	c.lines = append(c.lines, fmt.Sprintf("%6d ms  ", c.now.Sub(c.mark).Milliseconds())+fmt.Sprintf(format, args...))
}

// until runs the cluster until happened returns true, and returns the elapsed time. After limit, it
// fails the test and shows the last messages.
func (c *cluster) until(limit time.Duration, what string, happened func() bool) time.Duration {
	c.t.Helper()
	begin := c.now
	for !happened() {
		if c.now.Sub(begin) > limit {
			c.fail("not within %v: %s", limit, what)
		}
		c.run(5 * time.Millisecond)
	}
	return c.now.Sub(begin)
}

func (c *cluster) fail(format string, args ...any) {
	c.t.Helper()
	for _, n := range c.nodes {
		c.lines = append(c.lines, fmt.Sprintf("%s: %v %q, %d items", n.name, n.phase, n.phaseNote, len(n.all())))
		for _, p := range n.peers {
			c.lines = append(c.lines, fmt.Sprintf("   %s heard %v ago; %d fresh, %d backlog, %d large, %d relays pending, %d frames in flight, hears %d",
				p.Node, c.now.Sub(p.heardAt), len(p.fresh.ids), len(p.backlog.ids), len(p.large.ids), len(p.relayPending), len(p.inFlight), len(p.hears)))
		}
	}
	c.t.Fatalf(format+"\n%s", append(args, strings.Join(c.lines[max(0, len(c.lines)-100):], "\n"))...)
}

// equal waits until all nodes have the same items.
func (c *cluster) equal(limit time.Duration) time.Duration {
	c.t.Helper()
	return c.until(limit, "all nodes hold the same", func() bool {
		first := c.nodes[0].all()
		return !slices.ContainsFunc(c.nodes[1:], func(n *testNode) bool { return !maps.Equal(n.all(), first) })
	})
}

// cut stops all messages between two nodes.
func (c *cluster) cut(a, b *testNode) {
	c.cuts[[2]string{a.name, b.name}], c.cuts[[2]string{b.name, a.name}] = true, true
}

// crash stops a node without notifying its peers.
func (c *cluster) crash(n *testNode) {
	c.nodes = slices.DeleteFunc(c.nodes, func(o *testNode) bool { return o == n })
}

func (n *testNode) member(name string) Member {
	for _, m := range n.View().Known {
		if m.Node == name {
			return m
		}
	}
	return Member{}
}

// describe returns a readable summary of a frame's sections, or "" if it has none.
func describe(b []byte) string {
	f, err := decodeFrame(b)
	if err != nil {
		return err.Error()
	}
	var parts []string
	if f.roster != nil {
		text := "roster"
		for _, e := range f.roster {
			text += " " + e.Node
			if e.State != Joined {
				text += " (" + e.State.String() + ")"
			}
		}
		parts = append(parts, text)
	}
	if f.syncRequest != 0 {
		parts = append(parts, "sync request")
	}
	if f.syncDone != 0 {
		parts = append(parts, "sync done")
	}
	for _, items := range f.items {
		parts = append(parts, itemText(items))
	}
	if f.auditSums != nil {
		parts = append(parts, "audit: checksums")
	}
	if f.auditDigests != nil {
		parts = append(parts, fmt.Sprintf("audit: differing ranges: %d, digests: %d", len(f.auditDigests.ranges), len(f.auditDigests.digests)))
	}
	if f.auditWanted != nil {
		parts = append(parts, fmt.Sprintf("audit: wanted: %d, ours: %s", len(f.auditWanted.digests), itemText(f.auditWanted.items)))
	}
	if f.auditReply != nil {
		parts = append(parts, "audit: ours: "+itemText(f.auditReply))
	}
	return strings.Join(parts, ", ")
}

func itemText(b []byte) string {
	if len(b) > 10*maxPacket {
		return fmt.Sprintf("%d bytes of items", len(b))
	}
	var parts []string
	for ; len(b) > 0; b = b[12:] {
		parts = append(parts, fmt.Sprintf("k%d=%d", binary.BigEndian.Uint32(b), binary.BigEndian.Uint64(b[4:])))
	}
	parts = slices.Compact(parts)
	if len(parts) > 5 {
		return fmt.Sprintf("%d items", len(parts))
	}
	return cmp.Or(strings.Join(parts, " "), "no items")
}

// items is a State that maps keys to numbers that only grow. Merging keeps the larger number.
type items struct {
	c       *cluster
	ids     map[uint32]uint32 // ID by key; the same key has a different ID on each node
	keys    []uint32          // indexed by ID, as are values and touched
	values  []uint64
	touched []time.Time
	dirty   map[uint32]bool
	later   func(key uint32) bool   // returns true if the item must be rejected with ErrNotYet
	refuse  func(node string) error // returns an error to reject a header from node
}

// Items with keys from largeKeys up take 2,400 bytes each.
const largeKeys = 1 << 31

func (s *items) id(key uint32) uint32 {
	id, known := s.ids[key]
	if !known {
		id = uint32(len(s.keys))
		s.ids[key] = id
		s.keys, s.values, s.touched = append(s.keys, key), append(s.values, 0), append(s.touched, time.Time{})
	}
	return id
}

func (s *items) set(key uint32, v uint64) {
	id := s.id(key)
	s.values[id], s.touched[id], s.dirty[id] = max(s.values[id], v), s.c.now, true
}

// plant changes an item without telling the protocol.
func (s *items) plant(key uint32, v uint64) { s.values[s.id(key)] = v }

func (s *items) all() map[uint32]uint64 {
	m := make(map[uint32]uint64)
	for id, v := range s.values {
		if v > 0 {
			m[s.keys[id]] = v
		}
	}
	return m
}

func (s *items) Drain(ids []uint32) []uint32 {
	ids = append(ids, slices.Sorted(maps.Keys(s.dirty))...)
	clear(s.dirty)
	return ids
}

func (s *items) Beyond(version int) bool { return version < Version }

func (s *items) Pack(dst []byte, ids []uint32, max, _ int) ([]byte, int) {
	begin := len(dst)
	for i, id := range ids {
		copies := 1
		if s.keys[id] >= largeKeys {
			copies = 200
		}
		if len(dst)-begin+12*copies > max && i > 0 {
			return dst, i
		}
		for range copies {
			dst = binary.BigEndian.AppendUint32(dst, s.keys[id])
			dst = binary.BigEndian.AppendUint64(dst, s.values[id])
		}
	}
	return dst, len(ids)
}

func (s *items) Unpack(b []byte, ids []uint32) ([]uint32, error) {
	if len(b)%12 != 0 {
		return ids, errors.New("odd length")
	}
	var err error
	for ; len(b) > 0; b = b[12:] {
		key, v := binary.BigEndian.Uint32(b), binary.BigEndian.Uint64(b[4:])
		if s.later != nil && s.later(key) {
			err = ErrNotYet
		} else if id := s.id(key); v > s.values[id] {
			s.values[id], s.touched[id] = v, s.c.now
			ids = append(ids, id)
		}
	}
	return ids, err
}

func (s *items) Header(dst []byte, peer string) []byte { return append(dst, "for "+peer...) }

func (s *items) Heard(node string, header []byte) error {
	if len(header) == 0 {
		s.c.t.Errorf("the header of an old frame from %s was read", node)
	}
	if s.refuse != nil {
		return s.refuse(node)
	}
	return nil
}

func (s *items) Scan(cursor uint64, ids []uint32, max int) ([]uint32, uint64) {
	for ; cursor < uint64(len(s.keys)) && max > 0; max-- {
		ids = append(ids, uint32(cursor))
		cursor++
	}
	if cursor == uint64(len(s.keys)) {
		cursor = 0
	}
	return ids, cursor
}

// AuditPoint is five seconds ago. Items that changed since then are left out.
func (s *items) AuditPoint(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(s.c.now.Add(-5*time.Second).UnixNano()))
}

func (s *items) hash(id uint32) uint64 {
	return xxhash.Sum64(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, s.keys[id]), s.values[id]))
}

func (s *items) AuditItems(point []byte, _ int, each func(id uint32, name, state uint64)) error {
	at := time.Unix(0, int64(binary.BigEndian.Uint64(point)))
	for id, key := range s.keys {
		var state uint64
		if s.touched[id].Before(at) {
			state = s.hash(uint32(id))
		}
		each(uint32(id), uint64(key), state)
	}
	return nil
}
