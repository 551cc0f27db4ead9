package protocol

import (
	"errors"
	"testing"
	"time"
)

// An eviction entry must stay valid for older releases, which reject states above Forgotten and
// regions longer than MaxName.
func FuzzEviction(f *testing.F) {
	f.Add("evicted 1767225600", false)
	f.Add("evicted -1", true)
	f.Fuzz(func(t *testing.T, region string, expire bool) {
		e := Entry{Node: "b", Region: region[:min(len(region), MaxName)], Addr: "10.0.0.2:7946", Writer: 2, Counter: 1}
		if since, _ := (Entry{Region: region, State: Forgotten}).evicted(); e.isEvicted() || since.Before(time.Time{}) {
			t.Errorf("%q is read as an eviction since %v", region, since)
		}
		n := New(Config{Node: "a", Announced: announcing(Version)}, epoch, []Entry{e})
		err := n.Evict(epoch, "b")
		if expire {
			err = errors.Join(err, n.Expire(epoch, "b"))
		}
		e = n.roster["b"]
		since, ok := e.evicted()
		isEviction := ok && e.Valid() && e.State == Forgotten
		if err != nil || !isEviction || since.IsZero() == expire || e.mayReturn() == expire {
			t.Errorf("an eviction with expire=%v is %+v, %v", expire, e, err)
		}
	})
}

func TestSidesThatEvictedEachOtherMerge(t *testing.T) {
	c := newCluster(t, 1)
	nodes := c.grow(2)
	for i, n := range nodes {
		if err := n.Evict(c.now, nodes[1-i].name); err != nil {
			t.Fatal(err)
		}
	}
	nodes[0].exchange()
	nodes[0].exchange()
	c.agree(2)
	for _, m := range nodes[0].View().Members {
		if m.Region != "here" {
			t.Errorf("%s is in the region %q", m.Node, m.Region)
		}
	}
}

// Node b learns of its own eviction from a roster that lists c, which b has evicted and has not
// seen join again. b must accept the eviction, and not mistake this for a partition whose two sides
// have removed each other.
func TestAMissedRejoinDoesNotUndoAnEviction(t *testing.T) {
	c := newCluster(t, 1)
	nodes := c.grow(3)
	a, b := nodes[0], nodes[1]
	for _, n := range nodes[:2] {
		n.Evict(c.now, "c")
	}
	nodes[2].MergeRoster(c.now, a.Roster())
	a.MergeRoster(c.now, nodes[2].Roster())
	a.Evict(c.now, "b")
	b.MergeRoster(c.now, a.Roster())
	if b.View().Rejoins != 1 {
		t.Error("b returns with its vote")
	}
}

// An operator has made b the only member, and b has restarted since. The forgotten node a must not
// be able to evict b and make it discard its data.
func TestAForgottenNodeEvictsNobody(t *testing.T) {
	c := newCluster(t, 1)
	nodes := c.grow(2)
	a, b := nodes[0], nodes[1]
	a.Evict(c.now, "b")
	b.Forget(c.now, "a")
	cfg := b.cfg
	cfg.Writer, cfg.Rejoin = cfg.Writer+1, func(time.Time) bool { return false }
	restarted := New(cfg, c.now, b.entries)
	restarted.Join(c.now)
	restarted.MergeRoster(c.now, a.Roster())
	if done, err := restarted.Done(); done {
		t.Error(err)
	}
}
