package snapshot

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/persist"
	redisstore "github.com/openclaw/edge/persist/redis"
	"github.com/openclaw/edge/testnet/redis"
	"github.com/openclaw/edge/testnet/tier"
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

// Only Redis has the data that KV did not accept. It loses that data between two saves, while no
// put fails and nothing changes. The next save must notice the loss, and rewrite the data before it
// acknowledges anything. A restore by a new writer then finds everything.
func TestALossOfRedisIsNoticedInTheRound(t *testing.T) {
	tier.Integration(t)
	for name, c := range map[string]redisLoss{
		"away for a save":              {lose: killRedisForASave},
		"one key evicted":              {lose: evictOneKey, asked: true},
		"one master of three flushed":  {lose: flushRedis, cluster: true},
		"killed, without any KV":       {lose: killRedisForASave, asked: true, alone: true},
		"one key gone, without any KV": {lose: evictOneKey, alone: true},
	} {
		t.Run(name, c.run)
	}
}

// redisLoss is a scenario in which Redis loses data that it has acknowledged.
type redisLoss struct {
	lose    func(t *testing.T, s *redis.Server, h *Manager)
	asked   bool // run the next save as Snapshot does, instead of as a periodic save
	cluster bool
	alone   bool // Redis is the primary store, and there is no KV
}

func (c redisLoss) run(t *testing.T) {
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
	for range 2 { // the second snapshot has nothing to write
		if err := h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	written, last := redisStats(h).Written, h.Stats().LastSnapshot
	if written != 2*toySegments {
		t.Errorf("%d values written, want %d", written, 2*toySegments)
	}
	c.lose(t, holder(t, servers), h)
	err := h.save(t.Context(), c.asked)
	// A dead connection may keep the store from being checked for a moment, so retry in that case.
	// A loss that was noticed must be repaired at once.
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
}

// killRedisForASave kills the server, checks that no snapshot is acknowledged while it is down, and
// restarts it.
func killRedisForASave(t *testing.T, s *redis.Server, h *Manager) {
	s.Kill()
	before := h.Stats().LastSnapshot
	for _, err := range []error{h.Snapshot(t.Context()), h.save(t.Context(), false)} {
		if err == nil || h.Stats().LastSnapshot != before {
			t.Errorf("acknowledged while the only store that has it is gone: %v", err)
		}
	}
	if err := s.Restart(true); err != nil {
		t.Fatal(err)
	}
}

func flushRedis(t *testing.T, s *redis.Server, _ *Manager) {
	if err := s.Do("FLUSHALL"); err != nil {
		t.Fatal(err)
	}
}

func evictOneKey(t *testing.T, s *redis.Server, _ *Manager) {
	key, err := s.Ask("RANDOMKEY")
	if err == nil {
		err = s.Do("DEL", key)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// holder returns a server that has at least one key.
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
