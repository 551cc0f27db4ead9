package snapshots

import (
	"fmt"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/memnet"
)

// usage is what a node shows of one bucket or rating.
type usage struct {
	Used, Level, ToppedUp crdt.Milli
	Reserved              int64
	LockedFor             time.Duration
	Up, Down              int64

	slots string // the takes and credits of each writer; "" if the node has no bucket
}

// equals reports whether a client would see the same. A full bucket equals none.
func (u usage) equals(other usage) bool {
	u.slots = other.slots
	return u == other
}

// usages has the usage of each bucket, by "limit/key", and of each rating, by its subject.
type usages map[string]usage

// restore starts a new node without peers or a data directory for each set of stores, and returns
// what these nodes show. Their clocks all start at the given time. A set is a primary store and an
// optional fallback.
func (c *cluster) restore(at time.Time, sets ...[]contents) (found []usages) {
	cfg := c.configure(harness.NewMachine(c.t, nil, 0, "").Config)
	cfg.Node = "probe"
	cfg.WallAhead = time.Until(at)
	cfg.Persist.SnapshotEvery = 10000 * time.Hour
	var probes []*harness.Machine
	reader := &process{}
	for _, set := range sets {
		m := harness.NewMachine(c.t, memnet.New(1), 0, "")
		m.Config = cfg
		m.Config.Stores = &config.Stores{Primary: connection{holding("kv", set[0]), reader}, Shared: true}
		if len(set) > 1 {
			m.Config.Stores.Fallback = connection{holding("redis", set[1]), reader}
		}
		m.Launch()
		probes = append(probes, m)
	}
	time.Sleep(3*cfg.Tick + cfg.Tick/2)
	synctest.Wait()
	for _, m := range probes {
		if !m.Node.RestoredAll() {
			_, why := m.Ready()
			c.t.Fatal("the probe has not restored its data: ", why)
		}
		if unusable := m.Stats().Store.Restored.SetAside; unusable > 0 {
			c.t.Errorf("%d stored values are unusable", unusable)
		}
		found = append(found, readUsages(m.Node))
	}
	harness.StopAll(probes...)
	return found
}

// holding returns a store without a lag that has the given contents.
func holding(name string, values contents) *memory {
	m := newMemory(name, 0, 0)
	for _, v := range values {
		m.write(v)
	}
	return m
}

func readUsages(n *inside.Node) usages {
	all := usages{}
	look := func(limit, key string) {
		if b, err := n.Look(limit, key); err == nil { // an edit may have removed the limit
			all[limit+"/"+key] = usage{
				Used: b.Used, Level: b.Level, ToppedUp: b.ToppedUp, Reserved: n.Reserved(b.Limit, key), LockedFor: b.LockedFor, slots: slotsOf(b),
			}
		}
	}
	for i := range customers {
		for _, limit := range orgLimits {
			look(limit, org(i))
		}
	}
	for i := range meterKeys {
		look("meter", user(i))
	}
	for i := range subjects {
		for _, subject := range []string{counted(i), debated(i)} {
			r := n.LookRating(subject)
			all[subject] = usage{Up: r.Up, Down: r.Down}
		}
	}
	return all
}

func slotsOf(b limiter.Bucket) string {
	var slots []string
	for _, s := range b.Slots {
		slots = append(slots, fmt.Sprintf("%s+%v-%v", s.Writer, s.Taken.Tokens(), s.Credited.Tokens()))
	}
	slices.Sort(slots)
	return strings.Join(slots, " ")
}

func (u usage) String() string {
	if u.Up != 0 || u.Down != 0 {
		return fmt.Sprintf("%d up, %d down", u.Up, u.Down)
	}
	return fmt.Sprintf("used %v, level %v, topped up %v, reserved %d, locked for %v, slots [%s]",
		u.Used.Tokens(), u.Level.Tokens(), u.ToppedUp.Tokens(), u.Reserved, u.LockedFor, u.slots)
}
