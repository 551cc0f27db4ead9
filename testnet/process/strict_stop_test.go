package process_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	goredis "github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/process"
)

func addressesOf(t *testing.T, n *process.Node) (addrs config.Addresses) {
	text, err := os.ReadFile(filepath.Join(n.Dir, "addresses.json"))
	if err == nil {
		err = json.Unmarshal(text, &addrs)
	}
	if err != nil {
		t.Fatal(err)
	}
	return addrs
}

func envoyClient(t *testing.T, n *process.Node) ratelimitv3.RateLimitServiceClient {
	conn, err := grpc.NewClient("passthrough:///"+addressesOf(t, n).GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return ratelimitv3.NewRateLimitServiceClient(conn)
}

// offerOf returns Envoy's request for a user's token of the strict limit "offer".
func offerOf(user string) *ratelimitv3.RateLimitRequest {
	return &ratelimitv3.RateLimitRequest{
		Domain:      "edge",
		Descriptors: []*commonv3.RateLimitDescriptor{{Entries: []*commonv3.RateLimitDescriptor_Entry{{Key: "user", Value: user}}}},
	}
}

// frontEnds returns a function for each protocol that takes a user's single token from the strict
// limit "offer". Each function returns "allowed", "denied" or what went wrong, and never retries.
func frontEnds(t *testing.T, n *process.Node) map[string]func(user string) string {
	envoy := envoyClient(t, n)
	redis := goredis.NewClient(&goredis.Options{Addr: addressesOf(t, n).Redis, MaxRetries: -1, ReadTimeout: soon})
	t.Cleanup(func() { redis.Close() })
	results := map[bool]string{true: "allowed", false: "denied"}
	return map[string]func(string) string{
		"HTTP": func(user string) string {
			return strings.NewReplacer("undecided", "denied", "rate_limited", "denied").Replace(decide(n, "take/offer/"+user))
		},
		"Redis": func(user string) string {
			reply, err := redis.Do(t.Context(), "TAKE", "offer", user).Int64Slice()
			if err != nil {
				return err.Error()
			}
			return results[reply[0] == 0]
		},
		"gRPC": func(user string) string {
			response, err := envoy.ShouldRateLimit(t.Context(), offerOf(user))
			if err != nil {
				return err.Error()
			}
			return results[response.GetOverallCode() == ratelimitv3.RateLimitResponse_OK]
		},
	}
}

// A proxy treats a broken connection as permission, so a request that waits for a coordinator must
// get a decision before its node stops.
func TestAStopAnswersWaitingStrictRequests(t *testing.T) {
	for _, tc := range []struct {
		name   string
		paused int // how many nodes are paused, starting with the coordinator
		want   string
	}{
		{"another node takes over", 1, "allowed"},
		{"no majority is left", 2, "denied"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := newStrictCluster(t)
			coordinator, others := c.roles()
			stopped := others[1]
			protocols := frontEnds(t, stopped)
			for name, redeem := range protocols { // opens the connections
				if got := redeem("first-" + name); got != "allowed" {
					t.Fatalf("%s: %s", name, got)
				}
			}
			for _, n := range []*process.Node{coordinator, others[0]}[:tc.paused] {
				n.Pause()
			}
			var clients sync.WaitGroup
			for name, redeem := range protocols {
				clients.Go(func() {
					began := time.Now()
					got := redeem(fmt.Sprint("waiting-", name))
					t.Logf("%s: %s after %v", name, got, time.Since(began).Round(time.Millisecond))
					if got != tc.want {
						t.Errorf("%s: got %s, want %s", name, got, tc.want)
					}
				})
			}
			time.Sleep(500 * time.Millisecond) // the requests have arrived, and a takeover needs 1 s of silence
			stopped.Stop()
			clients.Wait()
		})
	}
}

// A proxy allows a request when its timeout ends. Without a deadline, these requests would wait for
// the next leader, which needs 1 s of silence, and which would allow them.
func TestAProxyIsDeniedBeforeItsTimeoutWhileTheLeaderHangs(t *testing.T) {
	c := newStrictCluster(t)
	coordinator, others := c.roles()
	envoy := envoyClient(t, others[0])
	if _, err := envoy.ShouldRateLimit(t.Context(), offerOf("first")); err != nil { // opens the connection
		t.Fatal(err)
	}
	coordinator.Pause()
	var proxies sync.WaitGroup
	proxies.Go(func() {
		ctx, cancel := context.WithTimeout(t.Context(), 900*time.Millisecond)
		defer cancel()
		response, err := envoy.ShouldRateLimit(ctx, offerOf("ann"))
		if err != nil || response.GetOverallCode() != ratelimitv3.RateLimitResponse_OVER_LIMIT {
			t.Errorf("Envoy: %v, %v", response, err)
		}
	})
	defer proxies.Wait()
	check, err := http.NewRequestWithContext(t.Context(), "GET", "http://"+others[0].HTTP+"/v1/check/visit", nil)
	if err != nil {
		t.Fatal(err)
	}
	check.Header.Set("X-RateLimit-Timeout", "500")
	response, err := http.DefaultClient.Do(check)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if reason := response.Header.Get("X-RateLimit-Reason"); reason != "undecided" {
		t.Errorf("a check: status %d, reason %q", response.StatusCode, reason)
	}
}
