package release_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/redis"
)

// The newest release that is turned away, and the one that announces no gossip version.
var tooOld = map[string]int{"57bd7ac": 13, "667cf90": 0}

const refusalConfig = "version: 1\nlimits: [{name: credits, capacity: 100, window: lifetime}]\n"

func eachTooOld(t *testing.T, test func(t *testing.T, binary, message string)) {
	for _, commit := range slices.Sorted(maps.Keys(tooOld)) {
		t.Run(commit, func(t *testing.T) {
			message := fmt.Sprintf("old runs a release before %s (gossip version %d); upgrade it to %[1]s first, or stop it", released.Last, tooOld[commit])
			test(t, released.Binary(t, commit), message)
		})
	}
}

func awaitText(n *process.Node, path, text string) {
	n.Eventually(patience, path+" says "+text, func() bool {
		_, body, _ := n.Do("GET", path, n.Token())
		return strings.Contains(string(body), text)
	})
}

// The second node of an older cluster is upgraded, and waits until the first one is too.
func TestAStartingNodeWaitsForOneThatIsTooOld(t *testing.T) {
	eachTooOld(t, func(t *testing.T, binary, message string) {
		store := redis.Start(t, redis.Options{})
		config := refusalConfig + "cluster: openclaw\npersist: {kv: {backend: none}, redis: {url: '" + store.URL() + "'}}\n"
		old := process.Start(t, process.Options{Node: "old", Binary: binary, Config: config})
		next := process.Start(t, process.Options{Node: "next", Binary: binary, Config: config, Join: []string{old.Gossip}})
		expect(t, next, "POST /v1/take/credits/ann?cost=10", http.StatusOK)
		next.Stop()
		old.Eventually(patience, "has the take", func() bool { return old.Tokens("credits", "ann") == 90 })
		expect(t, old, "POST /v1/take/credits/ann?cost=5", http.StatusOK)

		next.Binary, next.Hasty = process.Binary(t), true
		next.Restart()
		awaitText(next, "/readyz", message)
		next.Eventually(patience, "declines calls, as of its next tick", func() bool {
			return next.Post("/v1/take/credits/probe") == http.StatusServiceUnavailable
		})
		expect(t, next, "POST /v1/take/credits/ann", http.StatusServiceUnavailable)
		next.Eventually(patience, "logs the message", func() bool { return strings.Contains(next.Logs(), message) })
		for _, op := range []string{"put", "delete"} {
			if calls := next.Metric(`openclaw_store_operations_total{op="` + op + `",result="ok",store="redis"}`); calls > 0 {
				t.Errorf("the waiting node has made %v calls of %s", calls, op)
			}
		}

		old.Stop()
		old.Binary = next.Binary
		old.Restart()
		for _, n := range []*process.Node{old, next} {
			n.Ready(patience)
			n.Eventually(patience, "has both takes", func() bool { return n.Tokens("credits", "ann") == 85 })
		}
	})
}

func TestARunningNodeTurnsAwayOneThatIsTooOld(t *testing.T) {
	eachTooOld(t, func(t *testing.T, binary, message string) {
		n := process.Start(t, process.Options{Node: "new", Config: refusalConfig})
		old := process.Start(t, process.Options{Node: "old", Binary: binary, Config: refusalConfig, Join: []string{n.Gossip}, Hasty: true})
		awaitText(n, "/v1/status", "release_too_old")
		n.Eventually(patience, "drops its frames", func() bool {
			return n.Metric(`openclaw_gossip_frames_dropped_total{reason="old_release"}`) >= 50
		})
		n.Eventually(patience, "logs the message", func() bool { return strings.Count(n.Logs(), message) == 1 })
		expect(t, n, "GET /readyz", http.StatusOK)
		expect(t, n, "POST /v1/take/credits/ann?cost=100", http.StatusOK)
		var c api.Cluster
		if !n.Get("/v1/cluster", &c) || len(c.Members) != 1 {
			t.Errorf("the members are %+v", c.Members)
		}
		if status := old.Status("/readyz"); status == http.StatusOK {
			t.Error("the older node is ready")
		}
	})
}

// The seed has no join list, so it founds a cluster before the older node finds it.
func TestASeedWithoutItsDiskWaitsForANodeThatIsTooOld(t *testing.T) {
	binary := released.Binary(t, "57bd7ac")
	const config = "version: 1\nlimits: [{name: credits, capacity: 100, window: lifetime, strict: true}]\n"
	seed := process.Start(t, process.Options{Node: "seed", Binary: binary, Config: config})
	old := process.Start(t, process.Options{Node: "old", Binary: binary, Config: config, Join: []string{seed.Gossip}})
	old.Eventually(patience, "allows the take", func() bool {
		return old.Post("/v1/take/credits/ann?cost=100&idempotency_key=all") == http.StatusOK
	})
	seed.Stop()
	seed.Wipe()
	seed.Binary, seed.Hasty = process.Binary(t), true
	seed.Restart()
	awaitText(seed, "/readyz", "old runs a release before")

	old.Stop()
	awaitText(seed, "/readyz", "old has stopped")
	if seed.Post("/v1/take/credits/ann") == http.StatusOK {
		t.Error("the seed decides without its cluster")
	}
	old.Binary, old.Hasty = seed.Binary, true
	old.Restart()
	seed.Ready(patience)
	seed.Eventually(patience, "has the take", func() bool { return seed.Tokens("credits", "ann") == 0 })
}
