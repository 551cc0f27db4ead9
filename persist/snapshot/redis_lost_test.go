package snapshot

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/persist"
	redisstore "github.com/openclaw/edge/persist/redis"
	"github.com/openclaw/edge/testnet/redis"
)

func openRedis(t *testing.T, url string, cluster bool) *redisstore.Store {
	t.Helper()
	r, err := redisstore.New(redisstore.Config{URL: url + "?read_timeout=10s&dial_timeout=2s", Cluster: cluster})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	return r
}

// Redis alone has what KV did not take. It loses that between two rounds, without a put that
// fails, and nothing changes meanwhile: the next round notices, and writes all of it again before
// it acknowledges anything. Then everybody dies, and the restore has it all.
func TestALossOfRedisIsNoticedInTheRound(t *testing.T) {
	if testing.Short() {
		t.Skip("starts redis-server")
	}
	killed := func(t *testing.T, s *redis.Server, h *Manager) { // with a round while it is away
		s.Kill()
		before := h.Stats().LastSnapshot
		for _, err := range []error{h.Snapshot(t.Context()), h.round(t.Context(), false)} {
			if err == nil || h.Stats().LastSnapshot != before {
				t.Errorf("acknowledged while the only store that has it is gone: %v", err)
			}
		}
		if err := s.Restart(true); err != nil {
			t.Fatal(err)
		}
	}
	flushed := func(t *testing.T, s *redis.Server, _ *Manager) {
		if err := s.Do("FLUSHALL"); err != nil {
			t.Fatal(err)
		}
	}
	evicted := func(t *testing.T, s *redis.Server, _ *Manager) {
		key, err := s.Ask("RANDOMKEY")
		if err == nil {
			err = s.Do("DEL", key)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		lose    func(t *testing.T, s *redis.Server, h *Manager)
		asked   bool // for a snapshot, not by the next round
		cluster bool
		alone   bool // it has KV's place
	}{
		"away for a round":             {lose: killed},
		"one key evicted":              {lose: evicted, asked: true},
		"one master of three flushed":  {lose: flushed, cluster: true},
		"killed, without any KV":       {lose: killed, asked: true, alone: true},
		"one key gone, without any KV": {lose: evicted, alone: true},
	} {
		t.Run(name, func(t *testing.T) {
			var store *redisstore.Store
			var servers []*redis.Server
			if c.cluster {
				all := redis.StartCluster(t, 3, redis.Options{})
				store, servers = openRedis(t, all.URL(), true), all.Servers
			} else {
				s := redis.Start(t, redis.Options{})
				store, servers = openRedis(t, s.URL(), false), []*redis.Server{s}
			}
			y := newToy(toySegments)
			y.pieces = 2
			kv := newMemory("kv", time.Minute)
			kv.failing(persist.Failed)
			stores := toyConfig(y, kv, nil, nil)
			stores.Fallback = store
			if c.alone {
				stores.Primary, stores.Fallback = store, nil
			}
			h := mustNew(t, stores)
			for i := range toySegments {
				y.raise(i, "x", i+1)
				y.raise(i, "y", i+1)
			}
			for range 2 { // the second finds nothing to do
				if err := h.Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			written, last := redisStats(h).Written, h.Stats().LastSnapshot
			if written != 2*toySegments {
				t.Errorf("%d values written, want %d", written, 2*toySegments)
			}
			c.lose(t, holder(t, servers), h)
			err := h.round(t.Context(), c.asked)
			// A connection may have died, and the store not be asked for a moment; but a loss that is
			// noticed is mended at once.
			for until := time.Now().Add(20 * time.Second); err != nil && strings.Contains(err.Error(), "cannot be verified there") && time.Now().Before(until); {
				time.Sleep(50 * time.Millisecond)
				err = h.Snapshot(t.Context())
			}
			if err != nil || !h.Stats().LastSnapshot.After(last) || redisStats(h).Written == written {
				t.Errorf("%v; %d values written again", err, redisStats(h).Written-written)
			}
			again := newToy(toySegments)
			stores.State, stores.Writer = again, 2
			if !c.alone {
				stores.Primary = newMemory("kv", time.Minute)
			}
			if _, err := mustNew(t, stores).Restore(t.Context()); err != nil {
				t.Fatal(err)
			}
			if !maps.Equal(again.content(), y.content()) {
				t.Errorf("restored %v of %v", again.content(), y.content())
			}
		})
	}
}

// holder is a server that holds something.
func holder(t *testing.T, servers []*redis.Server) *redis.Server {
	t.Helper()
	for _, s := range servers {
		if size, err := s.Ask("DBSIZE"); err == nil && size != int64(0) {
			return s
		}
	}
	t.Fatal("no server holds anything")
	return nil
}

func redisStats(h *Manager) persist.StoreStats {
	all := h.Stats().Stores
	return all[len(all)-1]
}
