package protocol

import (
	"errors"
	"math"
	"slices"
	"testing"
	"time"
)

// forge returns a frame with a roster, if there is one, and items, if there are any.
func forge(h head, roster []Entry, items []byte) []byte {
	h.cluster = max(h.cluster, hashName("test"))
	b := appendHead(nil, &h)
	if roster != nil {
		b = appendSection(b, kindRoster, appendEntries(nil, roster))
	}
	if items != nil {
		b = appendSection(b, kindItems, items)
	}
	return appendChecksum(b)
}

func TestBadFramesAreCountedAndHarmless(t *testing.T) {
	withCluster(t, 1, 2, func(t *testing.T, c *cluster, ns []*testNode) {
		a, b := ns[0], ns[1]
		frame := func(change func(*head)) []byte {
			h := head{node: "b", writer: b.cfg.Writer, counter: b.roster["b"].Counter, to: a.cfg.Writer, seq: 1}
			change(&h)
			return forge(h, nil, nil)
		}
		good := head{node: "b", writer: b.cfg.Writer, counter: b.roster["b"].Counter, to: a.cfg.Writer, seq: 1}
		for reason, bad := range map[Drop][]byte{
			DropGarbage: []byte("hello"),
			DropCluster: frame(func(h *head) { h.cluster = math.MaxUint32 }),
			DropUnknown: frame(func(h *head) { h.node = "z" }),
			DropStale:   frame(func(h *head) { h.writer, h.counter = 5, 1 }),
			DropReceipt: frame(func(h *head) { h.acks = acks{newest: 1 << 60, floor: 1 << 60} }),
			DropRefused: forge(good, nil, []byte("odd")),
		} {
			clear(a.dropped)
			proven := a.member("b").ProvenAt
			a.receive(bad)
			if a.dropped[reason] != 1 || len(a.dropped) != 1 {
				t.Errorf("%s: counted %v", reason, a.dropped)
			}
			c.run(100 * time.Millisecond)
			if len(a.View().Members) != 2 || a.member("b").ProvenAt.Before(proven) {
				t.Errorf("%s: %+v", reason, a.View().Members)
			}
		}
		// These two frames are valid: an old one, whose header is ignored, and one that
		// acknowledges the frames of another writer.
		clear(a.dropped)
		a.receive(frame(func(*head) {}))
		a.receive(frame(func(h *head) { h.to, h.acks = 5, acks{newest: 1 << 60, floor: 1 << 60} }))
		if m := a.member("b"); m.ProvenAt.After(c.now) || len(a.dropped) > 0 {
			t.Errorf("%+v, dropped %v", m, a.dropped)
		}
		b.set(1, 1)
		c.equal(time.Second)
	})
}

func TestHeaderRefusedMeansFrameRefused(t *testing.T) {
	withCluster(t, 3, 2, func(t *testing.T, c *cluster, ns []*testNode) {
		ns[0].refuse = func(string) error { return errors.New("no") }
		c.run(500 * time.Millisecond)
		ns[1].set(1, 1)
		c.run(2 * time.Second)
		if len(ns[0].all()) != 0 {
			t.Error("its items were taken")
		}
		if m := ns[0].member("b"); c.now.Sub(m.ProvenAt) < time.Second || c.now.Sub(m.HeardAt) < time.Second {
			t.Error("it proves something")
		}
		ns[0].refuse = nil
		c.equal(3 * time.Second)
	})
}

// An outsider cannot know a member's writer ID, which is random. So its frames cannot change the
// roster, whatever node name it uses.
func TestStrangersFrameChangesNoRoster(t *testing.T) {
	withCluster(t, 5, 3, func(t *testing.T, c *cluster, ns []*testNode) {
		before := ns[0].roster["b"]
		removed := before
		removed.State, removed.Counter = Forgotten, before.Counter+100
		var invented []Entry
		for _, name := range []string{"w", "x", "y", "z"} {
			invented = append(invented, Entry{Node: name, Addr: "10.0.0.99:7946", Writer: 7, Counter: 1})
		}
		for _, from := range []head{{node: "stranger", counter: 1}, {node: "w", counter: 1}, {node: "c", counter: 1}, {node: "c", counter: 1000}} {
			from.writer, from.seq = 7, 1<<40
			for _, said := range [][]Entry{{removed}, invented} {
				for _, n := range ns {
					from.to = n.cfg.Writer
					n.receive(forge(from, said, nil))
				}
				c.run(time.Second)
				for _, n := range ns {
					if len(n.entries) != 3 || n.roster["b"] != before {
						t.Fatalf("%s, %d entries from %q: %+v", n.name, len(said), from.node, n.entries)
					}
				}
			}
		}
		ns[1].set(1, 1)
		c.equal(time.Second)
	})
}

// A faulty member, or an old roster file, may contain the highest counter there is. No later one
// could be above it, so its node could never join again.
func TestHighestCounterKeepsNobodyOut(t *testing.T) {
	for _, state := range []MemberState{Joined, Left, Forgotten} {
		worst := func(known []Entry) []Entry {
			known = slices.Clone(known)
			known[1].State, known[1].Counter, known[1].Writer = state, math.MaxUint64, math.MaxUint64
			return known
		}
		t.Run("said by a member, "+state.String(), func(t *testing.T) {
			withCluster(t, 6, 3, func(t *testing.T, c *cluster, ns []*testNode) {
				for _, n := range ns[1:] {
					n.receive(forge(head{node: "a", writer: ns[0].cfg.Writer, counter: ns[0].roster["a"].Counter, to: n.cfg.Writer, seq: 1}, worst(n.entries), nil))
					if n.dropped[DropRoster] != 1 {
						t.Errorf("%s did not look at the roster: %v", n.name, n.dropped)
					}
				}
				c.run(time.Second)
				c.crash(ns[1])
				c.start("b").set(1, 1)
				c.agree(3)
				c.equal(time.Second)
			})
		})
		t.Run("on every disk, "+state.String(), func(t *testing.T) {
			c := newCluster(t, 6)
			var known []Entry
			for i, name := range []string{"a", "b", "c"} {
				known = append(known, Entry{Node: name, Region: "here", Addr: c.addr(name), Writer: uint64(i + 1), Counter: uint64(i + 1)})
			}
			for i, name := range []string{"a", "b", "c"} {
				c.start(name, worst(known)...).set(uint32(i), 1)
			}
			c.agree(3)
			c.equal(time.Second)
		})
	}
}

func TestOldStartThatLeftWithTheSameCounterKeepsNobodyOut(t *testing.T) {
	withCluster(t, 16, 1, func(t *testing.T, c *cluster, ns []*testNode) {
		old := ns[0].roster["a"]
		old.Writer, old.State = 1, Left
		c.start("b", old)
		c.agree(2)
	})
}
