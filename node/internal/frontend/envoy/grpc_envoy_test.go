package envoy_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/openclaw/edge/node/internal/frontend/envoy"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

const maxMessage = 1 << 20 // the largest gRPC message that a node accepts

func TestADescriptorTakesFromTheBucketOfItsValue(t *testing.T) {
	n := envoyNode(t)
	a := fixture.NewEnvoyClient(t, n.GRPCAddr)
	a.Expect("OK: OK 99/100", a.Ask("edge", fixture.Descriptor("user", "alice")))
	a.Expect("OK: OK 99/100", a.Ask("edge", fixture.Descriptor("user", "bob")))
	if b := n.Call(t, "GET", "/v1/buckets/per-user/alice", ""); !strings.Contains(b.Text, `"tokens":99,`) {
		t.Errorf("HTTP sees another bucket: %s", b.Text)
	}
	a.Expect("OK: OK 2/3", a.Ask("edge", fixture.Descriptor("route", "/login", "user", "alice")))
	a.Expect("OK: OK 2/3", a.Ask("edge", fixture.Descriptor("user", "robot")))
	a.Expect("OK: OK", a.Ask("edge", fixture.Descriptor("route", "/logout", "user", "alice")))
	a.Expect("OK: OK", a.Ask("edge", fixture.Descriptor("user", "alice", "route", "/login")))
}

// Statuses are in the order of the descriptors. If one descriptor is over its limit, no descriptor
// consumes tokens.
func TestAllDescriptorsAreOneDecision(t *testing.T) {
	a := fixture.NewEnvoyClient(t, envoyNode(t).GRPCAddr)
	login := fixture.Descriptor("route", "/login", "user", "alice")
	for left := 2; left >= 0; left-- {
		a.Expect(fmt.Sprintf("OK: OK %d/3", left), a.Ask("edge", login))
	}
	r := a.Ask("edge", fixture.Descriptor("user", "alice"), login, fixture.Descriptor("none", "x"), fixture.Descriptor("user", "bob"))
	a.Expect("OVER_LIMIT: OK 100/100 OVER_LIMIT 0/3 OK OK 100/100", r)
	a.Expect("OK: OK 99/100", a.Ask("edge", fixture.Descriptor("user", "alice")))

	over := r.Statuses[1]
	if s := over.DurationUntilReset.AsDuration().Seconds(); s < 1100 || s > 1200 {
		t.Errorf("a token takes 1200 s, not %v", s)
	}
	if l := over.CurrentLimit; l.Name != "logins" || l.Unit != ratelimitv3.RateLimitResponse_RateLimit_HOUR || l.UnitMultiplier != nil {
		t.Errorf("current limit %v, want 3 an hour", l)
	}
	detail, err := protojson.Marshal(r.DynamicMetadata)
	text := strings.ReplaceAll(string(detail), " ", "")
	if err != nil || !regexp.MustCompile(`^{"over_limit":\[{"descriptor":1,"limit":"logins","reason":"rate_limited","retry_after_ms":1[12]\d{5}}\]}$`).MatchString(text) {
		t.Errorf("metadata %s: %v", text, err)
	}
	headers := ""
	for _, h := range r.ResponseHeadersToAdd {
		headers += h.Key + ": " + h.Value + "\n"
	}
	for _, want := range []string{
		`RateLimit-Policy: "per-user";q=100;w=3600, "logins";q=3;w=3600`,
		`RateLimit: "logins";a=0;w=1[12]\d\d;r=0;t=1[12]\d\d`,
		`Retry-After: 1[12]\d\d`,
	} {
		if !regexp.MustCompile("(?m)^" + want + "$").MatchString(headers) {
			t.Errorf("no %s in\n%s", want, headers)
		}
	}
}

func TestHitsAreAddedPerRequestAndPerDescriptor(t *testing.T) {
	a := fixture.NewEnvoyClient(t, envoyNode(t).GRPCAddr)
	alice, bob := fixture.Descriptor("user", "alice"), fixture.Descriptor("user", "bob")
	five := &ratelimitv3.RateLimitRequest{Domain: "edge", HitsAddend: 5, Descriptors: append([]*fixture.DescriptorPB{alice}, fixture.Hits(7, bob))}
	a.Expect("OK: OK 95/100 OK 93/100", a.Request(five))

	// An explicit 0 consumes nothing, and is allowed only if at least one token is left.
	login := fixture.Descriptor("route", "/login", "user", "alice")
	a.Expect("OK: OK 3/3", a.Ask("edge", fixture.Hits(0, fixture.Descriptor("route", "/login", "user", "alice"))))
	a.Expect("OK: OK 0/3", a.Ask("edge", fixture.Hits(3, login)))
	for range 2 {
		a.Expect("OVER_LIMIT: OVER_LIMIT 0/3", a.Ask("edge", fixture.Hits(0, login)))
	}

	// A request for more than the remaining tokens, or for more than the capacity, consumes nothing.
	a.Expect("OVER_LIMIT: OVER_LIMIT 95/100", a.Ask("edge", fixture.Hits(96, alice)))
	a.Expect("OVER_LIMIT: OVER_LIMIT 95/100", a.Ask("edge", fixture.Hits(101, alice)))
	a.Expect("OVER_LIMIT: OVER_LIMIT 95/100", a.Ask("edge", fixture.Hits(1<<63, alice)))
	a.Expect("OK: OK 0/100", a.Ask("edge", fixture.Hits(95, alice)))

	// Negative hits return tokens, up to the capacity, and are never over the limit.
	a.Expect("OK: OK 40/100", a.Ask("edge", fixture.GivenBack(40, alice)))
	a.Expect("OK: OK 100/100", a.Ask("edge", fixture.GivenBack(1<<63, alice)))
	a.Expect("OK: OK 100/100", a.Ask("edge", fixture.GivenBack(0, alice)))
	negative := fixture.Descriptor("route", "/login", "user", "alice")
	negative.IsNegativeHits = true
	a.Expect("OK: OK 1/3", a.Ask("edge", negative)) // without a number of hits, one token is returned
}

func TestShadowModeCountsAndSaysOK(t *testing.T) {
	n := envoyNode(t)
	a := fixture.NewEnvoyClient(t, n.GRPCAddr)
	a.Expect("OK: OK", a.Ask("edge", fixture.Hits(2, fixture.Descriptor("trial", "alice"))))
	r := a.Ask("edge", fixture.Descriptor("trial", "alice"))
	a.Expect("OK: OK", r)
	if len(r.ResponseHeadersToAdd) > 0 || r.DynamicMetadata != nil {
		t.Errorf("a client is told of a limit in shadow mode: %v", r)
	}
	a.Ask("elsewhere", fixture.Descriptor("user", "alice"))
	a.Ask("edge", fixture.Descriptor("user", "alice"), fixture.Descriptor("unknown", "x"), fixture.GivenBack(1, fixture.Descriptor("user", "alice")))
	body := fixture.Call(t, "GET", "http://"+n.MetricsAddr+"/metrics", "").Text
	for _, want := range []string{
		`openclaw_envoy_descriptors_total{bucket="trial",result="ok"} 2`,
		`openclaw_envoy_descriptors_total{bucket="trial",result="over_limit"} 0`,
		`openclaw_envoy_descriptors_total{bucket="per-user",result="credited"} 1`,
		`openclaw_envoy_unmatched_total{missing="domain"} 1`,
		`openclaw_envoy_unmatched_total{missing="descriptor"} 1`,
		`openclaw_envoy_unlimited_requests_total{reason="no_rule"} 1`,
		`openclaw_envoy_unlimited_requests_total{reason="exempt"} 0`,
		`openclaw_token_bucket_takes_total{bucket="trial",result="shadow"} 1`,
		`openclaw_grpc_request_duration_seconds_count{route="envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit",status="OK"} 4`,
	} {
		if !strings.Contains(body, "\n"+want+"\n") {
			t.Errorf("no %s", want)
		}
	}
}

// Requests that Envoy never sends are errors. Requests that an end user can cause Envoy to send are
// not.
func TestOnlyWhatEnvoyWouldNotSendIsAnError(t *testing.T) {
	a := fixture.NewEnvoyClient(t, envoyNode(t).GRPCAddr)
	many := &ratelimitv3.RateLimitRequest{Domain: "edge"}
	for range 100 + 1 {
		many.Descriptors = append(many.Descriptors, fixture.Descriptor("user", "alice"))
	}
	for name, q := range map[string]*ratelimitv3.RateLimitRequest{
		"no domain":      {Descriptors: many.Descriptors[:1]},
		"no descriptors": {Domain: "edge"},
		"too many":       many,
	} {
		if _, err := a.Try(q); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := a.Try(&ratelimitv3.RateLimitRequest{Domain: strings.Repeat("x", maxMessage)}); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a message over the bound: %v", err)
	}
	many.Descriptors = many.Descriptors[1:]
	if r := a.Request(many); len(r.Statuses) != 100 || r.Statuses[100-1].LimitRemaining != 0 || len(r.ResponseHeadersToAdd) != 2 {
		t.Errorf("%s %v", fixture.Summarize(r), r.ResponseHeadersToAdd)
	}
	long := strings.Repeat("x", 60<<10)
	a.Expect("OK: OK 98/100", a.Request(&ratelimitv3.RateLimitRequest{Domain: "edge", HitsAddend: 2, Descriptors: []*fixture.DescriptorPB{fixture.Descriptor("user", long)}}))
	a.Expect("OK: OK 97/100", a.Ask("edge", fixture.Descriptor("user", long)))
	a.Expect("OK: OK 99/100", a.Ask("edge", fixture.Descriptor("user", long+"y")))
	a.Expect("OK: OK 99/100", a.Ask("edge", fixture.Descriptor("user", "")))
	a.Expect("OK: OK", a.Ask("edge", &fixture.DescriptorPB{}))
}

// Envoy copies header bytes into descriptors, and lets the request pass if the service fails.
func TestEnvoyDescriptorsNeedNotBeUTF8(t *testing.T) {
	sent := &ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*fixture.DescriptorPB{fixture.Hits(3, fixture.Descriptor("user", "Ren?"))}}
	wire, err := proto.Marshal(sent)
	if err != nil {
		t.Fatal(err)
	}
	wire = []byte(strings.Replace(string(wire), "?", "\xe9", 1))
	var got ratelimitv3.RateLimitRequest
	if err := envoy.Codec().Unmarshal(mem.BufferSlice{mem.SliceBuffer(wire[:9]), mem.SliceBuffer(wire[9:])}, &got); err != nil {
		t.Fatal(err)
	}
	r, err := harness.IdleServer(t, fixture.EnvoyConfig(t)).Envoy.ShouldRateLimit(t.Context(), &got)
	if err != nil || got.Descriptors[0].Entries[0].Value != "Ren\xe9" || r.Statuses[0].LimitRemaining != 97 {
		t.Errorf("%v, %v", r, err)
	}
}

func envoyNode(t testing.TB) harness.Running { return harness.StartNode(t, fixture.EnvoyConfig(t)) }
