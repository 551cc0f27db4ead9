//go:build !race

package deploy_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	parserv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/content_parsers/json/v3"
	jsonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/json_to_metadata/v3"
	filterv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ratelimit/v3"
	metadatav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/set_metadata/v3"
	ssev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/sse_to_metadata/v3"
	managerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/process"
)

// The test makes calls of 300 tokens against a quota of 1,000. Their cost is known only afterwards,
// so four are allowed. The node uses the config from the comments in envoy-ai.yaml, and receives
// the descriptors that Envoy would send.
func TestEnvoyChargesTokensAfterTheAnswer(t *testing.T) {
	text := deployed(t, "envoy-ai.yaml")
	before, after := aiDescriptors(t, text)
	config := uncomment(t, text, "keys:") + uncomment(t, text, "limits:") + uncomment(t, text, "envoy:")
	node := process.Start(t, process.Options{Config: strings.Replace(config, "1000000, window: day", "1000, window: year", 1)})
	var addr []string
	node.Eventually(patience, "says where Envoy may ask", func() bool {
		addr = regexp.MustCompile(`grpc=(\S+)`).FindStringSubmatch(node.Logs())
		return addr != nil
	})
	conn, err := grpc.NewClient("passthrough:///"+addr[1], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ask := func(limit *routev3.RateLimit, key string, hits uint64) ratelimitv3.RateLimitResponse_Code {
		d := &commonv3.RateLimitDescriptor{HitsAddend: wrapperspb.UInt64(hits)}
		for _, e := range shape(limit) {
			d.Entries = append(d.Entries, &commonv3.RateLimitDescriptor_Entry{Key: e.Key, Value: key})
		}
		r, err := ratelimitv3.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(),
			&ratelimitv3.RateLimitRequest{Domain: "ai", Descriptors: []*commonv3.RateLimitDescriptor{d}})
		if err != nil {
			t.Fatal(err)
		}
		return r.OverallCode
	}
	passed := 0
	for range 10 {
		if ask(before, "Bearer sk-1", before.HitsAddend.Number.Value) == ratelimitv3.RateLimitResponse_OK {
			passed++
			ask(after, "Bearer sk-1", 300)
		}
	}
	var b struct{ Used, Debt float64 }
	node.Get("/v1/buckets/tokens/"+string(api.AppendHash(nil, "sk-1")), &b)
	if passed != 4 || b.Used != 1200 || b.Debt != 200 {
		t.Errorf("%d calls passed, %+v, want 4, 1200 used and a debt of 200", passed, b)
	}
	if code := ask(before, "Bearer sk-2", 0); code != ratelimitv3.RateLimitResponse_OK {
		t.Errorf("another key: %v", code)
	}
}

// aiDescriptors validates an Envoy config, and returns the rate limits that Envoy applies before a
// call and after its response.
func aiDescriptors(t *testing.T, text string) (before, after *routev3.RateLimit) {
	t.Helper()
	manager := aiManager(t, text)
	route := routeOf(t, manager, "POST", "/v1/chat/completions", false)
	var limits filterv3.RateLimitPerRoute
	unpack(t, route.TypedPerFilterConfig["envoy.filters.http.ratelimit"], &limits)
	before, after = limits.RateLimits[0], limits.RateLimits[1]
	if before.ApplyOnStreamDone || !after.ApplyOnStreamDone {
		t.Errorf("before: %v, after: %v", before, after)
	}

	// The second descriptor must read its cost from the metadata that these filters write.
	var fixed metadatav3.Config
	var answer jsonv3.JsonToMetadata
	var stream ssev3.SseToMetadata
	unpack(t, manager.HttpFilters[1].GetTypedConfig(), &filterv3.RateLimit{})
	unpack(t, manager.HttpFilters[2].GetTypedConfig(), &fixed)
	unpack(t, manager.HttpFilters[3].GetTypedConfig(), &answer)
	unpack(t, manager.HttpFilters[4].GetTypedConfig(), &stream)
	var events parserv3.JsonContentParser
	unpack(t, stream.ResponseRules.ContentParser.TypedConfig, &events)
	if len(events.Rules) != 2 || events.Rules[1].Rule.Selectors[0].GetKey() != "response" || stream.ResponseRules.MaxEventSize.GetValue() < 1<<20 {
		t.Error("streams of the Responses API are not read")
	}
	types := regexp.MustCompile("^(?:" + answer.ResponseRules.AllowContentTypesRegex.GetRegex() + ")$")
	if !types.MatchString("application/json; charset=utf-8") || types.MatchString("text/event-stream") {
		t.Errorf("the content types %s must include a charset and exclude streams", types)
	}
	if !slices.Contains(manager.GetRouteConfig().VirtualHosts[0].RequestHeadersToRemove, "accept-encoding") {
		t.Error("the API may compress its responses")
	}
	told := answer.ResponseRules.Rules[0].OnPresent
	if want := "%DYNAMIC_METADATA(" + told.MetadataNamespace + ":" + told.Key + ")%"; after.HitsAddend.Format != want {
		t.Errorf("it tells %s, want %s", after.HitsAddend.Format, want)
	}
	if m := fixed.Metadata[0]; m.MetadataNamespace != told.MetadataNamespace || m.Value.Fields[told.Key] == nil {
		t.Errorf("%v does not stand in for %v", m, told)
	}
	return before, after
}

func aiManager(t *testing.T, text string) *managerv3.HttpConnectionManager {
	t.Helper()
	manager := new(managerv3.HttpConnectionManager)
	unpack(t, envoyConfig(t, text).StaticResources.Listeners[0].FilterChains[0].Filters[0].GetTypedConfig(), manager)
	return manager
}

// routeOf returns the first route that matches a request. It supports only the kinds of matchers
// that envoy-ai.yaml uses.
func routeOf(t *testing.T, manager *managerv3.HttpConnectionManager, method, path string, background bool) *routev3.Route {
	t.Helper()
	matches := func(pattern, text string) bool { return regexp.MustCompile("^(?:" + pattern + ")$").MatchString(text) }
	for _, route := range manager.GetRouteConfig().VirtualHosts[0].Routes {
		m := route.Match
		fits := strings.HasPrefix(path, m.GetPrefix())
		if m.GetSafeRegex() != nil {
			fits = matches(m.GetSafeRegex().Regex, path)
		}
		for _, header := range m.Headers {
			fits = fits && header.Name == ":method" && matches(header.GetStringMatch().GetSafeRegex().GetRegex(), method)
		}
		for _, metadata := range m.DynamicMetadata {
			fits = fits && background == metadata.Value.GetBoolMatch()
		}
		if fits {
			return route
		}
	}
	t.Fatalf("no route for %s %s", method, path)
	return nil
}

func TestEnvoyBillsOnlyRequestsThatGenerate(t *testing.T) {
	manager := aiManager(t, deployed(t, "envoy-ai.yaml"))
	for request, want := range map[string]bool{
		"POST /v1/responses":                              true,
		"POST /v1/responses/compact":                      true,
		"POST /v1/embeddings":                             true,
		"POST /v1/chat/completions/":                      true,
		"POST /v1/chat/completions/chatcmpl-1/../../chat": true,
		"GET /v1/responses/resp_1":                        false,
		"GET /v1/chat/completions/chatcmpl-1":             false,
		"DELETE /v1/responses/resp_1":                     false,
		"POST /v1/responses/resp_1/cancel":                false,
		"POST /v1/chat/completions/chatcmpl-1":            false,
	} {
		method, path, _ := strings.Cut(request, " ")
		route := routeOf(t, manager, method, path, false)
		if billed := route.TypedPerFilterConfig != nil; billed != want || route.GetRoute().GetCluster() != "api" {
			t.Errorf("%s: billed = %v, want %v from the API", request, billed, want)
		}
	}

	var finder jsonv3.JsonToMetadata
	unpack(t, manager.HttpFilters[0].GetTypedConfig(), &finder)
	found, route := finder.RequestRules.Rules[0].OnPresent, routeOf(t, manager, "POST", "/v1/responses", true)
	if route.GetDirectResponse().GetStatus() != 400 {
		t.Fatalf("a background request takes the route %v", route)
	}
	if wanted := route.Match.DynamicMetadata[0]; wanted.Filter != found.MetadataNamespace || wanted.Path[0].GetKey() != found.Key {
		t.Errorf("the filter writes %v, but the route reads %v", found, wanted)
	}
}

// Envoy's set_metadata skips a namespace that an earlier filter has written, unless allow_overwrite
// is set.
func TestEnvoyAppliesTheDefaultCostIfBackgroundIsFalse(t *testing.T) {
	filters := aiManager(t, deployed(t, "envoy-ai.yaml")).HttpFilters
	var finder jsonv3.JsonToMetadata
	var fixed metadatav3.Config
	unpack(t, filters[0].GetTypedConfig(), &finder)
	unpack(t, filters[2].GetTypedConfig(), &fixed)
	cost := fixed.Metadata[0]
	if cost.MetadataNamespace == finder.RequestRules.Rules[0].OnPresent.MetadataNamespace && !cost.AllowOverwrite {
		t.Errorf("Envoy skips %v if the request has the field background", cost)
	}
}

// Until a cluster has had traffic, Envoy checks it at no_traffic_interval, by default 60 s.
// Meanwhile it avoids a node that failed its first check.
func TestEnvoyUsesANodeSoonAfterItBecomesReady(t *testing.T) {
	for _, file := range []string{"envoy.yaml", "envoy-ai.yaml"} {
		check := envoyConfig(t, deployed(t, file)).StaticResources.Clusters[1].HealthChecks[0]
		if check.NoTrafficInterval == nil || check.NoTrafficInterval.AsDuration() > 5*time.Second {
			t.Errorf("%s: no_traffic_interval is %v, want at most 5s", file, check.NoTrafficInterval)
		}
	}
}

func unpack(t *testing.T, packed *anypb.Any, into proto.Message) {
	t.Helper()
	valid(t, func() (proto.Message, error) { return into, packed.UnmarshalTo(into) })
}
