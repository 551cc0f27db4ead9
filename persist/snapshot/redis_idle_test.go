package snapshot

import (
	"fmt"
	"maps"
	"regexp"
	"strconv"
	"testing"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/redis"
)

func doOnAll(t *testing.T, servers []*redis.Server, args ...any) {
	t.Helper()
	for _, s := range servers {
		if err := s.Do(args...); err != nil {
			t.Fatal(err)
		}
	}
}

// countScripts returns how many scripts the servers run during f.
func countScripts(t *testing.T, servers []*redis.Server, f func()) (n int) {
	t.Helper()
	doOnAll(t, servers, "CONFIG", "RESETSTAT")
	f()
	for _, s := range servers {
		info, err := s.Ask("INFO", "commandstats")
		if err != nil {
			t.Fatal(err)
		}
		if m := regexp.MustCompile(`cmdstat_eval:calls=(\d+)`).FindStringSubmatch(fmt.Sprint(info)); m != nil {
			calls, _ := strconv.Atoi(m[1])
			n += calls
		}
	}
	return n
}

// An idle snapshot sends one command to each master. That is enough to notice a Redis that has all
// keys, but older values.
func TestIdleSnapshotVerifiesRedisWithOneCommand(t *testing.T) {
	options := redis.Options{Args: []string{"--enable-debug-command", "local"}}
	for _, name := range []string{"primary", "fallback", "cluster"} {
		t.Run(name, func(t *testing.T) {
			var servers []*redis.Server
			if name == "cluster" {
				servers = redis.StartCluster(t, 2, options).Servers
			} else {
				servers = append(servers, redis.Start(t, options))
			}
			y := newToy(toySegments)
			y.pieces = 2
			cfg := toyConfig(y, newMemory("kv", 0), nil, nil)
			store := openRedis(t, servers[0].URL(), name == "cluster")
			if name == "fallback" {
				cfg.Primary.(*memory).failing(persist.Failed)
				cfg.Fallback = store
			} else {
				cfg.Primary = store
			}
			h := mustNew(t, cfg)
			snapshot := func() {
				if err := h.Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			write := func(n int) {
				for i := range toySegments {
					y.raise(i, "x", n)
					y.raise(i, "y", n)
				}
				snapshot()
			}
			write(1)
			write(2) // parts alternate between two sets of keys
			doOnAll(t, servers, "SAVE")
			write(3)
			if n := countScripts(t, servers, snapshot); n == 0 || n > len(servers) {
				t.Errorf("an idle snapshot sent %d scripts to %d masters", n, len(servers))
			}

			doOnAll(t, servers, "DEBUG", "RELOAD", "NOSAVE")
			snapshot()
			again := newToy(toySegments)
			cfg.State, cfg.Writer = again, 2
			if name == "fallback" {
				cfg.Primary = newMemory("kv", 0)
			}
			if _, err := mustNew(t, cfg).Restore(t.Context()); err != nil || !maps.Equal(again.content(), y.content()) {
				t.Errorf("restored %v of %v: %v", again.content(), y.content(), err)
			}
		})
	}
}
