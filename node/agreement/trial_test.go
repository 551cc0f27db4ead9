package agreement

import (
	"log/slog"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/settings/mistake"
)

func TestBarePlansWaitForCustomersThatArriveAfterAPeersLimits(t *testing.T) {
	parse := func(version uint64, plans string) (*crdt.Set, []mistake.Mistake) {
		c, _, err := config.Parse("edge.yaml", []byte("limits: [{name: a, window: day, capacity: 9}]\nplans: "+plans))
		if err != nil {
			t.Fatal(err)
		}
		set, err := crdt.NewSet(0, version, c.Limits)
		if err != nil {
			t.Fatal(err)
		}
		return set, c.Mistakes
	}
	working, _ := parse(1, "{pro: {a: 20}}")
	file, mistakes := parse(2, "")
	inForce := file
	view := &gossip.View{Self: "a", Phase: gossip.Synced, Members: []gossip.Member{{Node: "b", Version: gossip.Version, HeardAt: time.Now()}}}
	a := New(Config{
		Apply:   func(set *crdt.Set) error { inForce = set; return nil },
		InForce: func() *crdt.Set { return inForce },
		View:    func() *gossip.View { return view },
		Log:     slog.New(slog.DiscardHandler),
	}, file)
	customers := map[string]int{}

	a.Start(mistakes, working, nil)
	a.CaughtUp(func() map[string]int { return customers })
	if inForce != file {
		t.Error("the file is not applied although its plans have no customers")
	}
	a.Follow(working)
	customers["pro"] = 1
	a.reviewMembers()
	if inForce != working || a.ForPeer(gossip.Version) != working {
		t.Error("the file has removed a plan that has a customer")
	}
}
