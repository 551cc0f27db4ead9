package sim_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/sim"
)

// Customers without any data get an allowance after their lockouts have begun. That ends none of them.
func TestALaterPlanEndsNoLockout(t *testing.T) {
	seeds.Run(t, 2, func(t *testing.T, seed uint64) {
		playGap(t, seed, []int{3, 1}[seed%2], newSharedStore(), func(g *gap) {
			g.loseDisks(g.members...)
			g.bootWithoutStore()
			for _, kind := range []string{"larger", "raised", "prepaid"} {
				g.provoke(oneOf(g.strictCluster, g.members...))
				g.watch(2 * time.Second)
				g.grantLater(oneOf(g.strictCluster, g.members...), kind, fmt.Sprint("unknown", g.rounds-1))
				g.watch(2 * time.Second)
				g.checkLockouts()
			}
			g.setStore(storeUp, g.members...)
		})
	})
}

// Nodes with empty disks decide no strict limit until they have read the store. With only their
// snapshots lost, the log lets them decide.
func TestStrictLockoutsDuringAGap(t *testing.T) {
	seeds.Run(t, 4, func(t *testing.T, seed uint64) {
		keepsLog := seed/2%2 == 0
		playGap(t, seed, []int{3, 1}[seed%2], newSharedStore(), func(g *gap) {
			if keepsLog {
				g.loseSnapshots()
			} else {
				g.loseDisks(g.members...)
			}
			g.bootWithoutStore()
			g.provoke(oneOf(g.strictCluster, g.members...))
			began := slices.ContainsFunc(g.lockouts, func(l lockout) bool { return l.limit == "exact" && l.kind.name == "larger" && !l.wasKnown })
			if began != keepsLog {
				g.t.Errorf("a strict limit has locked out a customer whose plan is missing: %v, want %v", began, keepsLog)
			}
			g.watch(2 * time.Second)
			g.grantLater(oneOf(g.strictCluster, g.members...), "larger", "unknown0")
			g.watch(2 * time.Second)
			g.checkLockouts()
			g.setStore(storeUp, g.members...)
		})
	})
}

func (g *gap) loseSnapshots() {
	for _, m := range g.members {
		g.note("%s crashes and loses its snapshots", m.Name)
		must(g.t, g.Crash(m))
		must(g.t, os.RemoveAll(filepath.Join(m.Dir(), "snapshots")))
	}
}

func (g *gap) bootWithoutStore() {
	g.setStore(storeDown, g.members...)
	for _, m := range g.members {
		g.boot(m)
	}
	g.watch(45 * time.Second)
}

// grantLater gives a customer the data of the named customerKind.
func (g *gap) grantLater(m *sim.Machine, name, key string) {
	kind := customerKinds[slices.IndexFunc(customerKinds, func(k customerKind) bool { return k.name == name })]
	if kind.topUp {
		g.ask(m.Node, http.MethodPost, "/v1/topup/credits/"+key+"?tokens=100&idempotency_key="+key)
	} else {
		g.operate(m, http.MethodPut, "/-/plans/user="+key, []byte(kind.account))
	}
	if !g.knows(m, kind, key) {
		g.t.Fatalf("%s has not accepted the change of %s", m.Name, key)
	}
}
