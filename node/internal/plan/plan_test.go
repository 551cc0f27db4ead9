package plan

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
)

type node struct {
	*Customers
	*replica.Replica
	config replica.Config
	now    time.Time
	log    bytes.Buffer
}

type alone struct{ sync.Locker }

func (alone) Hold(bool) {}

func newNode() *node {
	n := &node{now: time.Unix(1_800_000_000, 0)}
	clock := refill.New(refill.Config{})
	n.Customers = New(Config{Now: func() time.Time { return n.now }, Local: clock.Local.Load, Quiet: time.Second, Logger: slog.New(slog.NewTextHandler(&n.log, nil))})
	n.Dropped = dropped.New(n.Logger)
	n.config = replica.Config{Kinds: []replica.Kind{{Collection: n.Records(), Bits: ItemBits, Segments: Segments, Names: "a%02d", Prefix: "a"}},
		Together: alone{new(sync.Mutex)}, Refill: clock, View: func() *gossip.View { return &gossip.View{Self: "edge-1"} }}
	n.Replica = replica.New(n.config)
	return n
}

func (n *node) set(t testing.TB, value, plan string) {
	t.Helper()
	if _, err := n.Set("org", value, func(string, string) (string, string) { return plan, "" }); err != nil {
		t.Fatal(err)
	}
}

func (n *node) want(t testing.TB, value, plan string) {
	t.Helper()
	if got := n.Look("org", value); got.Plan != plan || n.Of("ORG", value).Plan != n.ID(plan) {
		t.Errorf("org=%s has the plan %q, want %q", value, got.Plan, plan)
	}
}

// Customers reach other nodes through incremental gossip, a full sync, an audit (a comparison of
// hashes), and the stores. A plan that was removed must not come back.
func TestCustomersReachOtherNodesAndStores(t *testing.T) {
	a, b, c := newNode(), newNode(), newNode()
	for i := range 300 {
		a.set(t, fmt.Sprint("o", i), "pro")
	}
	if replicatest.Exchange(t, a.Replica, b.Replica, 1000) < 5 {
		t.Error("300 customers in fewer than 5 packets")
	}
	old := replicatest.Store(t, replica.NewSegments(a.config))
	b.set(t, "o7", "")
	replicatest.Exchange(t, b.Replica, a.Replica, 1000)
	replicatest.Sync(t, a.Replica, c.Replica)
	for _, n := range []*node{a, b, c} {
		n.want(t, "o7", "")
		n.want(t, "o299", "pro")
	}
	fresh := newNode()
	clock := a.config.Refill.AppendStored(nil)
	replicatest.Store(t, replica.NewSegments(b.config)).Restore(t, replica.NewSegments(fresh.config), clock, a.now)
	old.Restore(t, replica.NewSegments(fresh.config), clock, a.now)
	fresh.want(t, "o7", "")
	fresh.want(t, "o299", "pro")
	c.set(t, "o8", "scale")
	c.Drain(nil) // discard the pending change, so that only the audit can deliver it
	if learnt := replicatest.Mend(t, c.Replica, a.Replica); learnt != 1 {
		t.Errorf("the audit taught %d customers, want 1", learnt)
	}
	a.want(t, "o8", "scale")
}

// Two operators change one customer on opposite sides of a partition. The later change wins on both
// sides, and the log names the change that lost.
func TestTheLogNamesAChangeThatIsLost(t *testing.T) {
	a, b := newNode(), newNode()
	a.set(t, "acme", "free")
	replicatest.Exchange(t, a.Replica, b.Replica, 1000)
	b.now = b.now.Add(time.Minute)
	a.set(t, "acme", "pro")
	b.set(t, "acme", "scale")
	replicatest.Exchange(t, a.Replica, b.Replica, 1000)
	replicatest.Exchange(t, b.Replica, a.Replica, 1000)
	a.want(t, "acme", "scale")
	b.want(t, "acme", "scale")
	if log := a.log.String(); strings.Count(log, "\n") != 1 || !strings.Contains(log, "lost_plan=pro") || b.log.Len() > 0 {
		t.Errorf("one log says %q, the other one %q", log, b.log.String())
	}
}

// A limit may know only the hash of a customer's value, as for an API key, or for a value that was
// too long for a bucket key.
func TestACustomerIsFoundByItsHash(t *testing.T) {
	n := newNode()
	n.set(t, "acme", "pro")
	n.want(t, "acme", "pro")
	sum := string(api.AppendHash(nil, "acme"))
	if n.Of("org", sum).Plan != n.ID("pro") {
		t.Error("not by the hash of its value")
	}
	n.set(t, sum[1:]+"0", "scale") // an id that looks like a hash
	if n.Of("org", sum[1:]+"0").Plan != n.ID("scale") || n.Of("org", string(api.AppendHash(nil, sum[1:]+"0"))).Plan != n.ID("scale") {
		t.Error("an id that looks like a hash is not found")
	}
}

// Page lists the customers that have a plan or a block, and omits those whose plan was removed.
func TestPagesListWhoHasSomething(t *testing.T) {
	n := newNode()
	for i := range 10 {
		n.set(t, fmt.Sprint("o", i), "pro")
	}
	n.set(t, "o3", "")
	var all []crdt.Customer
	for from, more := uint32(0), true; more; {
		page, next := n.Page(from, 4)
		all, from, more = append(all, page...), next, next > 0
	}
	if len(all) != 9 {
		t.Errorf("%d customers, want 9", len(all))
	}
}
