package server

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"testing"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/metadata"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/seeds"
)

func rotatingToken(kind string, position int) string {
	return fmt.Sprint(kind, "-0123456789abcdef-", position)
}

// tokenCaller sends requests with a token, and returns their number.
type tokenCaller func(token string) int

func callOverHTTP(t *testing.T, at config.Addresses, call, header, body string) tokenCaller {
	method, path, _ := strings.Cut(call, " ")
	return func(token string) int {
		r, _ := http.NewRequestWithContext(t.Context(), method, "http://"+at.HTTP+path, strings.NewReader(body))
		r.Header.Set(header, "Bearer "+token)
		resp, err := http.DefaultClient.Do(r)
		if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %v, %v", call, resp, err)
		}
		return 1
	}
}

func callOverGRPC(t *testing.T, at config.Addresses) tokenCaller {
	client := ratelimitv3.NewRateLimitServiceClient(fixture.DialGRPC(t, at.GRPC))
	return func(token string) int {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+token)
		descriptor := &commonv3.RateLimitDescriptor{Entries: []*commonv3.RateLimitDescriptor_Entry{{Key: "user", Value: "b"}}}
		if _, err := client.ShouldRateLimit(ctx, &ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*commonv3.RateLimitDescriptor{descriptor}}); err != nil {
			t.Fatal(err)
		}
		return 1
	}
}

func callOverRedis(t *testing.T, at config.Addresses) tokenCaller {
	return func(token string) int {
		conn, err := net.Dial("tcp", at.Redis)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "AUTH %s\r\nTAKE per-user acme\r\nTAKE per-user acme\r\nQUIT\r\n", token)
		for replies := bufio.NewScanner(conn); replies.Scan(); {
			if strings.HasPrefix(replies.Text(), "-") {
				t.Fatal(replies.Text())
			}
		}
		return 4
	}
}

func TestEveryFrontEndCountsTheTokenThatItAccepts(t *testing.T) {
	kinds := []string{"operator", "api", "read"}
	for _, kind := range kinds {
		t.Setenv("TEST_"+kind, rotatingToken(kind, 1)+","+rotatingToken(kind, 2))
	}
	for i, seed := range seeds.List(t, 2) { // not in parallel, because of the variables
		c := fixture.EnvoyConfig(t)
		c.APITokenEnv, c.APIReadTokenEnv, c.AdminTokenEnv = "TEST_api", "TEST_read", "TEST_operator"
		c.Limits[0].Key = "ip"
		c.APIRequireToken = true
		c.NoFastPath = i%2 == 1
		c.Redis = "127.0.0.1:0"
		n, at, stop := nodetest.Start(t, c, NewNode)
		callers := []struct {
			kinds int // how many of the kinds it accepts
			call  tokenCaller
		}{
			{2, callOverHTTP(t, at, "POST /v1/take/per-user/acme", "Authorization", "")},
			{2, callOverHTTP(t, at, "GET /v1/check/per-user", "Authorization", "")},
			{2, callOverHTTP(t, at, "GET /v1/check/per-user", "X-Ratelimit-Authorization", "")},
			{2, callOverHTTP(t, at, "POST /v1/reset/per-user/acme", "Authorization", "")},
			{2, callOverHTTP(t, at, "POST /json", "Authorization", `{"domain": "edge", "descriptors": [{"entries": [{"key": "user", "value": "b"}]}]}`)},
			{3, callOverHTTP(t, at, "GET /v1/limits", "Authorization", "")},
			{1, callOverHTTP(t, at, "GET /v1/bans", "Authorization", "")},
			{2, callOverGRPC(t, at)},
			{2, callOverRedis(t, at)},
		}
		random := rand.New(rand.NewPCG(seed, 0))
		want := map[string]int{}
		for step := range 10 * len(callers) {
			caller := callers[step%len(callers)]
			kind := kinds[random.IntN(caller.kinds)]
			position := 1 + random.IntN(2)
			want[fmt.Sprintf(`{kind=%q,position="%d"}`, kind, position)] += caller.call(rotatingToken(kind, position))
		}
		page := n.Server.page()
		for labels, count := range want {
			if !strings.Contains(page, fmt.Sprintf("\nopenclaw_callers_token_requests_total%s %d\n", labels, count)) {
				t.Errorf("seed %d: %s is not %d", seed, labels, count)
			}
		}
		if report := n.Server.API.Status.Report(); len(report.Rotations) != len(kinds) {
			t.Errorf("the status has %+v", report.Rotations)
		}
		stop()
	}
}
