package agreement

import (
	"log/slog"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
)

func TestARemovedPlanWaitsForCustomersThatArriveAfterAPeersLimits(t *testing.T) {
	parse := func(version uint64, plans string) *crdt.Set {
		c, _, err := config.Parse("edge.yaml", []byte("limits: [{name: a, window: day, capacity: 9}]\nplans: "+plans))
		if err != nil {
			t.Fatal(err)
		}
		set, err := crdt.NewSet(0, version, c.Limits)
		if err != nil {
			t.Fatal(err)
		}
		return set
	}
	working := parse(1, "{pro: {a: 20}}")
	file := parse(2, "{}")
	inForce := file
	view := &gossip.View{Self: "a", Phase: gossip.Synced, Members: []gossip.Member{{Node: "b", Version: gossip.Version, HeardAt: time.Now()}}}
	a := New(Config{
		Apply:   func(set *crdt.Set) error { inForce = set; return nil },
		InForce: func() *crdt.Set { return inForce },
		View:    func() *gossip.View { return view },
		Log:     slog.New(slog.DiscardHandler),
	}, file)
	customers := map[string]int{}

	a.Protect(Data{Customers: func() map[string]int { return customers }})
	a.Start(File{Name: "edge.yaml"}, true, working)
	a.CaughtUp()
	a.Follow(working)
	customers["pro"] = 1
	if _, err := a.Verdict(true); err == nil {
		t.Error("the verdict accepts the file")
	}
	if inForce != working || a.ForPeer(gossip.Version) != working {
		t.Error("the file has removed a plan that has a customer")
	}
}
