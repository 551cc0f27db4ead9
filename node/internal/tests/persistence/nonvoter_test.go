package persistence

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// countingStore is one node's connection to a shared store.
type countingStore struct {
	fixture.SharedStore
	written atomic.Int64 // the number of values written
}

func (s *countingStore) Put(ctx context.Context, values []persist.Value) error {
	s.written.Add(int64(len(values)))
	return s.SharedStore.Put(ctx, values)
}

func (s *countingStore) Close() error { return nil }

// storeUser is a machine whose only store is a shared one.
type storeUser struct {
	*harness.Machine
	store *countingStore
}

func newStoreUser(t *testing.T, net *memnet.Network, i int, shared persist.Store) storeUser {
	u := storeUser{harness.NewMachine(t, net, i, nodetest.Disk(t)), &countingStore{}}
	u.store.Store = shared
	u.Config.Stores = &config.Stores{Primary: u.store, Shared: true}
	u.Config.Persist.SnapshotEvery = 10000 * time.Hour
	return u
}

// sidecarCustomers is how many customers the non-voter serves before it stops.
const sidecarCustomers = 20

// nonVoterStop describes the circumstances in which a non-voter stops, and whether it then skips
// its final snapshot.
type nonVoterStop struct {
	configure func(peer *config.Config)
	before    func(peer, sidecar storeUser) // runs before the sidecar gets its requests
	peerStops time.Duration                 // when the peer stops, counted from the start of the sidecar's stop; 0: after the sidecar has stopped
	skips     bool
}

// In each case, a non-voter serves requests and stops at once. A new cluster must then find them in
// the store.
func TestNonVoterSkipsItsFinalSnapshotOnlyIfAVoterWillSave(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	for name, c := range map[string]nonVoterStop{
		"a voter stays": {skips: true},
		"the changes are lost at first": {skips: true, before: func(peer, sidecar storeUser) {
			peer.Net.Cut(peer.Addr, sidecar.Addr)
			time.AfterFunc(300*time.Millisecond, func() { peer.Net.Heal(peer.Addr, sidecar.Addr) })
		}},
		"no member votes":               {configure: func(peer *config.Config) { peer.NoVote = true }},
		"the voter has no shared store": {configure: func(peer *config.Config) { peer.Stores = nil }},
		"the voter is leaving":          {peerStops: time.Millisecond},
		"a partition has just begun":    {before: func(peer, sidecar storeUser) { peer.Net.Cut(peer.Addr, sidecar.Addr) }},
		"the voter is slow to leave": {peerStops: time.Millisecond, before: func(peer, _ storeUser) {
			dead := harness.NewMachine(peer.T, peer.Net, 3, nodetest.Disk(peer.T))
			dead.Config.NoVote, dead.Config.Join = true, []string{peer.Addr}
			dead.Start()
			time.Sleep(5 * time.Second)
			peer.Net.Cut(peer.Addr, dead.Addr)
			peer.MustTake("slow", "never acknowledged", 1)
			time.AfterFunc(3*time.Second, dead.Stop)
		}},
		"a partition has lasted": {before: func(peer, sidecar storeUser) {
			peer.Net.Cut(peer.Addr, sidecar.Addr)
			time.Sleep(10 * time.Second)
		}},
		"the voter's writes fail": {before: func(peer, _ storeUser) {
			peer.store.Err.Store(&persist.Error{Store: "kv", Op: "put", Kind: persist.Failed, Err: errors.New("down")})
			for i := range sidecarCustomers {
				peer.MustTake("slow", fmt.Sprint(i), 1)
			}
			if peer.Snapshot(peer.T.Context()) == nil {
				peer.T.Error("the snapshot succeeded")
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Bubble(t, func(t *testing.T, net *memnet.Network) { c.run(t, net) })
		})
	}
}

// run stops a non-voter right after its requests, and checks that a new cluster restores them.
func (c nonVoterStop) run(t *testing.T, net *memnet.Network) {
	shared := fixture.NewSharedStore(t)
	defer shared.Close()
	peer, sidecar, next := newStoreUser(t, net, 0, shared), newStoreUser(t, net, 1, shared), newStoreUser(t, net, 2, shared)
	sidecar.Config.NoVote, sidecar.Config.Join = true, []string{peer.Addr}
	if c.configure != nil {
		c.configure(&peer.Config)
	}
	peer.Launch()
	sidecar.Launch()
	time.Sleep(15 * time.Second)
	if c.before != nil {
		c.before(peer, sidecar)
	}
	for i := range sidecarCustomers {
		sidecar.MustTake("hourly", fmt.Sprint(i), 500)
	}
	stopPeer := sync.OnceValue(peer.End)
	if c.peerStops > 0 {
		time.AfterFunc(c.peerStops, func() { _ = stopPeer() })
	}
	sidecar.Stop()
	if written := sidecar.store.written.Load(); (written == 0) != c.skips {
		t.Errorf("the non-voter wrote %d values", written)
	}
	time.Sleep(5 * time.Second)
	if err := stopPeer(); err != nil && peer.store.Err.Load() == nil {
		t.Error(err)
	}
	next.Start()
	defer next.Stop()
	for i := range sidecarCustomers {
		next.ExpectLevel("restored", "hourly", fmt.Sprint(i), 500, 5)
	}
}

// A stopping non-voter asks a voter to save its data. Between regions, that call can arrive before
// the data, which waits for the next gossip round.
func TestPartitionDuringTheStopOfANonVoterLosesNothing(t *testing.T) {
	seeds.SkipSlow(t)
	for cut := 25 * time.Millisecond; cut < 500*time.Millisecond; cut += 50 * time.Millisecond {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			shared := fixture.NewSharedStore(t)
			defer shared.Close()
			voter, sidecar, next := newStoreUser(t, net, 0, shared), newStoreUser(t, net, 1, shared), newStoreUser(t, net, 2, shared)
			sidecar.Config.NoVote, sidecar.Config.Join, sidecar.Config.Region = true, []string{voter.Addr}, "far"
			harness.StartAll(voter.Machine, sidecar.Machine)
			for range 100 { // keep gossip busy, so that the take below has to wait for the next scheduled round
				sidecar.MustTake("slow", "busy", 1)
				time.Sleep(50 * time.Millisecond)
			}
			sidecar.MustTake("hourly", "ann", 500)
			time.AfterFunc(cut, func() { net.Cut(voter.Addr, sidecar.Addr) })
			sidecar.Stop()
			voter.Stop()
			next.Start()
			defer next.Stop()
			next.ExpectLevel(fmt.Sprint("a partition after ", cut), "hourly", "ann", 500, 5)
		})
	}
}
