package reservations

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// After a stall, a node may serve requests before its next tick. Rare ticks stand for that here.
func TestAReservationLastsItsTTLHoweverOldTheLastTickIs(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		m := harness.StartCluster(t, net, 1, func(c *config.Config) {
			c.Limits = append(c.Limits, fixture.Definition(t, "llm", 1_000_000, "1/h"))
			c.Tick = 3 * time.Second
		})[0]
		defer harness.StopAll(m)
		o := harness.NewOperator(m)
		call := func(path string, least, most time.Duration) string {
			time.Sleep(170 * time.Millisecond)
			var got struct {
				ID      string    `json:"id"`
				Expires time.Time `json:"expires_at"`
			}
			body := o.Do("POST /v1/"+path, "")
			if err := json.Unmarshal([]byte(body), &got); err != nil {
				t.Fatal(err)
			}
			if left := time.Until(got.Expires); left < least || left > most {
				t.Errorf("%s: %s expires in %v, want %v to %v", path, body, left, least, most)
			}
			return got.ID
		}
		for i := range 20 {
			call("reserve/llm/acme?ttl=2s", 2*time.Second, 3*time.Second)
			id := call(fmt.Sprint("reserve/llm/acme?ttl=2s&idempotency_key=k", i), 2*time.Second, 3*time.Second)
			time.Sleep(time.Second)
			call("renew/"+id+"?used=1&ttl=2s", 1500*time.Millisecond, 4500*time.Millisecond) // one to two ttls from the nearest second
		}
	})
}
