package plan

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
	"github.com/openclaw/edge/testnet/seeds"
)

func (n *node) grant(t testing.TB, org, id string, tokens crdt.Milli) {
	t.Helper()
	err := n.WriteGrant(&ledger.Grant{GrantName: ledger.GrantName{Limit: "daily", Key: org, ID: id}, Owners: []ledger.Who{ledger.WhoIs("org", org)},
		Amount: tokens, Window: 64, Until: n.now.Add(8 * 24 * time.Hour).Unix()})
	if err != nil {
		t.Fatal(err)
	}
}

func (n *node) lost(c dropped.Cause) float64 {
	return testutil.ToFloat64(n.Dropped.WithLabelValues(c.Kind, c.Reason))
}

func unused(string, uint32) bool { return false }

func TestRecordsReachOtherNodesAndStores(t *testing.T) {
	a := newNode()
	for i := range 600 {
		a.set(t, fmt.Sprint("o", i), "pro")
		a.grant(t, fmt.Sprint("o", i), "first", 5)
	}
	old := replicatest.Store(t, replica.NewSegments(a.config))
	a.Erase("org", []string{"o7"}, crdt.StampAt(a.now), crdt.Readings{1, 2, 3})
	a.Purge(func(string) []string { return nil })
	clock := a.config.Refill.AppendStored(nil)
	for name, deliver := range map[string]func(b *node){
		"gossip": func(b *node) { replicatest.Exchange(t, a.Replica, b.Replica, 1000) },
		"sync":   func(b *node) { replicatest.Sync(t, a.Replica, b.Replica) },
		"store": func(b *node) {
			replicatest.Store(t, replica.NewSegments(a.config)).Restore(t, replica.NewSegments(b.config), clock, a.now)
		},
	} {
		b := newNode()
		old.Restore(t, replica.NewSegments(b.config), clock, a.now)
		deliver(b)
		b.Purge(func(string) []string { return nil })
		old.Restore(t, replica.NewSegments(b.config), clock, a.now)
		b.want(t, "o7", "")
		if got := b.Len(); got != (Len{599, 599, 1}) || b.Granted("daily", "o7", 64) != 0 || b.Granted("daily", "o8", 64) != 5 {
			t.Errorf("%s: %+v", name, got)
		}
	}
	b := newNode()
	replicatest.Sync(t, a.Replica, b.Replica)
	a.grant(t, "o8", "second", 5)
	a.Drain(nil)
	if learnt := replicatest.Mend(t, a.Replica, b.Replica); learnt != 1 || b.Granted("daily", "o8", 64) != 10 {
		t.Errorf("the audit has repaired %d records", learnt)
	}
}

// With OPENCLAW_LONG=1 the table has its real size.
func TestRemovedCustomersMakeRoom(t *testing.T) {
	n := newNode()
	if !seeds.Long() {
		n.most = 1000
	}
	for i := range n.most {
		n.set(t, fmt.Sprint("o", i), "pro")
	}
	pro := "pro"
	if n.Write([]ledger.Update{{Key: "org", Value: "o1", Plan: new(string)}, {Key: "org", Value: "new", Plan: &pro}}, func(*ledger.Account) {}) == nil {
		t.Error("a full table has accepted a customer")
	}
	n.want(t, "o1", "pro")
	for i := range n.most {
		n.set(t, fmt.Sprint("o", i), "")
	}
	n.set(t, "new", "pro")
	if got := n.Len(); got != (Len{Customers: 1, Tombstones: n.most}) {
		t.Errorf("%+v", got)
	}
}

func TestTombstonesAndGrantsExpire(t *testing.T) {
	const day = 24 * time.Hour
	n := newNode()
	n.set(t, "stays", "pro")
	n.set(t, "removed", "pro")
	n.set(t, "removed", "")
	n.grant(t, "stays", "id", 5)
	n.Erase("org", []string{"erased"}, crdt.StampAt(n.now), crdt.Readings{1, 2, 3})
	began := n.now
	for _, c := range []struct {
		after time.Duration
		inUse bool
		want  Len
	}{{7 * day, false, Len{1, 1, 2}}, {9 * day, true, Len{1, 1, 2}}, {34 * day, false, Len{1, 0, 2}}, {36 * day, false, Len{1, 0, 0}}} {
		n.now = began.Add(c.after)
		n.Expire(func(string, uint32) bool { return c.inUse })
		if n.Len() != c.want {
			t.Errorf("after %v: %+v, want %+v", c.after, n.Len(), c.want)
		}
	}
	rows := len(n.table.All)
	n.set(t, "next", "pro")
	n.want(t, "removed", "")
	if len(n.table.All) != rows || n.HasErased() || n.lost(dropped.TombstoneNoMemory) != 0 {
		t.Errorf("%d rows, were %d", len(n.table.All), rows)
	}
}

func TestWhatDoesNotFitIsCounted(t *testing.T) {
	from, small := newNode(), newNode()
	small.most, small.mostGrants, small.mostTombstones = 4, 4, 4
	for i := range 7 {
		from.now = from.now.Add(time.Second)
		from.set(t, fmt.Sprint("o", i), "pro")
		from.grant(t, "acme", fmt.Sprint(i), 1)
		from.Erase("org", []string{fmt.Sprint("gone", i)}, crdt.StampAt(from.now), crdt.Readings{1, 2, 3})
	}
	replicatest.Sync(t, from.Replica, small.Replica)
	small.Expire(unused)
	got := [3]float64{small.lost(dropped.CustomerNoMemory), small.lost(dropped.GrantNoMemory), small.lost(dropped.TombstoneNoMemory)}
	if got != [3]float64{2, 2, 3} || small.Erasure("org", "gone2").At != 0 || small.Erasure("org", "gone3").At == 0 {
		t.Errorf("dropped %v, kept %+v", got, small.Len())
	}
}
