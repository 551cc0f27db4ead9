package process_test

import (
	"encoding/json"
	"fmt"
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

// frontEnds returns a function for each protocol that takes a user's single token from the strict
// limit "offer". Each function returns "allowed", "denied" or what went wrong, and never retries.
func frontEnds(t *testing.T, n *process.Node) map[string]func(user string) string {
	var addrs config.Addresses
	text, err := os.ReadFile(filepath.Join(n.Dir, "addresses.json"))
	if err == nil {
		err = json.Unmarshal(text, &addrs)
	}
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient("passthrough:///"+addrs.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	redis := goredis.NewClient(&goredis.Options{Addr: addrs.Redis, MaxRetries: -1, ReadTimeout: soon})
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
			response, err := ratelimitv3.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), &ratelimitv3.RateLimitRequest{
				Domain:      "edge",
				Descriptors: []*commonv3.RateLimitDescriptor{{Entries: []*commonv3.RateLimitDescriptor_Entry{{Key: "user", Value: user}}}},
			})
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
