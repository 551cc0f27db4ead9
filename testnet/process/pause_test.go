package process_test

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

// To a node that was paused, all peers look silent. They are healthy, so it must not advise to
// forget them.
func TestAResumedNodeDoesNotBlameItsPeers(t *testing.T) {
	t.Parallel()
	nodes := three(t, "version: 1\nlimits: [{name: api, capacity: 10, refill_rate: 1, strict: true}]\n", nil)
	paused := nodes[2]
	paused.Eventually(time.Minute, "decides", func() bool { _, ok := paused.Take("api", "ann"); return ok })
	before := paused.Logs()
	paused.Pause()
	time.Sleep(6 * time.Second)
	nodes[0].Pause() // so that the responses below precede those of the peers
	nodes[1].Pause()
	paused.Resume()
	var said string
	paused.Eventually(time.Minute, "misses its peers", func() bool {
		status, body, _ := paused.Do(http.MethodGet, "/readyz", "")
		said += string(body)
		return status == http.StatusServiceUnavailable
	})
	_, cluster, _ := paused.Do(http.MethodGet, "/v1/cluster", paused.Token())
	nodes[0].Resume()
	nodes[1].Resume()
	whole(nodes)
	said += string(cluster) + strings.TrimPrefix(paused.Logs(), before)
	if strings.Contains(said, "forget") || !strings.Contains(said, "this node was paused") {
		t.Errorf("the node says:\n%s", said)
	}
}
