//go:build !race

package deploy_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ratelimit/v3"
	managerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/retry/host/previous_hosts/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/retry/priority/previous_priorities/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"github.com/goccy/go-yaml"
)

// enable removes the markers from a shipped file.
func enable(text string, markers ...string) string {
	for _, marker := range markers {
		text = strings.ReplaceAll(text, marker+" ", "")
	}
	return text
}

func connectionManager(t *testing.T, text string) *managerv3.HttpConnectionManager {
	t.Helper()
	manager := new(managerv3.HttpConnectionManager)
	unpack(t, envoyConfig(t, text).StaticResources.Listeners[0].FilterChains[0].Filters[0].GetTypedConfig(), manager)
	return manager
}

// rateLimitService validates the rate limit filter of a shipped file, and returns how it calls the
// nodes.
func rateLimitService(t *testing.T, file string, markers ...string) *corev3.GrpcService {
	t.Helper()
	text := enable(deployed(t, file), markers...)
	filter := new(managerv3.HttpFilter)
	if file == "istio.yaml" {
		istioPatch(t, text, 0, filter)
	} else {
		manager := connectionManager(t, text)
		i := slices.IndexFunc(manager.HttpFilters, func(f *managerv3.HttpFilter) bool { return f.Name == "envoy.filters.http.ratelimit" })
		filter = manager.HttpFilters[i]
	}
	var limit ratelimitv3.RateLimit
	unpack(t, filter.GetTypedConfig(), &limit)
	return limit.RateLimitService.GrpcService
}

func TestEnvoySendsTheTokenIfEnabled(t *testing.T) {
	for _, file := range []string{"envoy.yaml", "envoy-ai.yaml", "istio.yaml"} {
		for _, markers := range [][]string{nil, {"#tls"}, {"#failover"}, {"#token"}, {"#token", "#tls", "#failover", "#cors", "#user", "#header"}} {
			var got, want []string
			for _, h := range rateLimitService(t, file, markers...).InitialMetadata {
				got = append(got, h.Key+": "+h.Value)
			}
			if slices.Contains(markers, "#token") {
				want = []string{"authorization: Bearer API_TOKEN"}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s with %v: metadata %q, want %q", file, markers, got, want)
			}
		}
	}
}

func TestEnvoyRetriesOnlyWhatWasNotCounted(t *testing.T) {
	for _, file := range []string{"envoy.yaml", "envoy-ai.yaml", "istio.yaml"} {
		policy := rateLimitService(t, file).RetryPolicy
		if on := policy.GetRetryOn(); on != "unavailable,connect-failure,refused-stream" {
			t.Fatalf("%s retries on %q", file, on)
		}
		if policy.RetryPriority == nil && policy.RetryHostPredicate == nil {
			t.Errorf("%s retries on the same node", file)
		}
		if policy.RetryBackOff.GetMaxInterval().AsDuration() <= slowDecision {
			t.Errorf("%s: max_interval, which Envoy uses as the timeout of an attempt, is too short for strict limits", file)
		}
	}
}

// When a node stops, every call needs its retry until the next health check.
func TestEnvoyRetriesManyCallsAtOnce(t *testing.T) {
	const maxRequests = 1024 // Envoy's default
	for _, file := range []string{"envoy.yaml", "envoy-ai.yaml"} {
		limits := envoyConfig(t, deployed(t, file)).StaticResources.Clusters[1].GetCircuitBreakers().GetThresholds()
		if len(limits) != 1 || limits[0].GetMaxRetries().GetValue() < maxRequests {
			t.Errorf("%s: circuit breakers %v, want a retry for each of %d calls", file, limits, maxRequests)
		}
	}
}

// Envoy adds a virtual host's headers to every response, and then a mapper's to its own replies.
// So the 429 must get only the other CORS headers from its mapper.
func TestEnvoyExposesTheHeadersOfEveryResponseOnce(t *testing.T) {
	names := func(headers []*corev3.HeaderValueOption) (all []string) {
		for _, h := range headers {
			all = append(all, h.Header.Key+" "+h.AppendAction.String())
		}
		return all
	}
	if plain := connectionManager(t, deployed(t, "envoy.yaml")); plain.GetRouteConfig().VirtualHosts[0].ResponseHeadersToAdd != nil {
		t.Error("responses get headers without #cors")
	}
	manager := connectionManager(t, enable(deployed(t, "envoy.yaml"), "#cors"))
	everywhere := manager.GetRouteConfig().VirtualHosts[0].ResponseHeadersToAdd
	if got := names(everywhere); !slices.Equal(got, []string{"access-control-expose-headers APPEND_IF_EXISTS_OR_ADD"}) {
		t.Fatalf("every response gets %q", got)
	}
	for _, name := range []string{"ratelimit", "ratelimit-policy", "retry-after", "x-ratelimit-reason"} {
		if !slices.Contains(strings.Split(everywhere[0].Header.Value, ", "), name) {
			t.Errorf("%s is not exposed", name)
		}
	}
	want := []string{"access-control-allow-origin APPEND_IF_EXISTS_OR_ADD", "access-control-allow-credentials APPEND_IF_EXISTS_OR_ADD"}
	if got := names(manager.LocalReplyConfig.Mappers[0].HeadersToAdd); !slices.Equal(got, want) {
		t.Errorf("a 429 also gets %q", got)
	}
}

func TestEnvoyVerifiesTheNodes(t *testing.T) {
	for file, markers := range map[string][]string{"envoy.yaml": {"#tls", "#mutual"}, "envoy-ai.yaml": {"#tls"}} {
		var upstream tlsv3.UpstreamTlsContext
		unpack(t, envoyConfig(t, enable(deployed(t, file), markers...)).StaticResources.Clusters[1].TransportSocket.GetTypedConfig(), &upstream)
		if !slices.Contains(upstream.CommonTlsContext.AlpnProtocols, "h2") {
			t.Errorf("%s: health checks over TLS do not offer h2", file)
		}
		trust := upstream.CommonTlsContext.GetValidationContext()
		names := trust.GetMatchTypedSubjectAltNames()
		if trust.GetTrustedCa().GetFilename() != shippedCA || len(names) != 1 || names[0].Matcher.GetExact() != "localhost" {
			t.Errorf("%s trusts %v", file, trust)
		}
	}
}

func TestIstioVerifiesTheNodes(t *testing.T) {
	_, rule, _ := strings.Cut(enable(deployed(t, "istio.yaml"), "#tls"), "\n---\n")
	path, err := yaml.PathString("$.spec.trafficPolicy.portLevelSettings[0].tls")
	if err != nil {
		t.Fatal(err)
	}
	var tls struct {
		Mode   string   `yaml:"mode"`
		Secret string   `yaml:"credentialName"`
		Names  []string `yaml:"subjectAltNames"`
	}
	if err = path.Read(strings.NewReader(rule), &tls); err != nil {
		t.Fatal(err)
	}
	created := strings.Contains(deployed(t, "istio.yaml"), "create secret generic "+tls.Secret+" ")
	if tls.Mode != "SIMPLE" || !created || !slices.Equal(tls.Names, []string{"localhost"}) {
		t.Errorf("%+v", tls)
	}
}

func TestEnvoyFailsOverToADistantNode(t *testing.T) {
	const roundTrip = 300 * time.Millisecond
	for _, file := range []string{"envoy.yaml", "envoy-ai.yaml"} {
		nodes := envoyConfig(t, enable(deployed(t, file), "#failover", "#tls")).StaticResources.Clusters[1]
		if groups := nodes.LoadAssignment.Endpoints; len(groups) < 2 || groups[1].Priority != 1 {
			t.Errorf("%s: endpoints %v", file, groups)
		}
		check := nodes.HealthChecks[0]
		if nodes.ConnectTimeout.AsDuration() <= 2*roundTrip || check.Timeout.AsDuration() <= 3*roundTrip {
			t.Errorf("%s: no time for TCP, TLS and a health check: %v, %v", file, nodes.ConnectTimeout, check.Timeout)
		}
		excluded := time.Duration(check.UnhealthyThreshold.Value) * (check.Interval.AsDuration() + check.Timeout.AsDuration())
		if excluded > 3*time.Second {
			t.Errorf("%s excludes a silent node after %v, but the manual says 3 s", file, excluded)
		}
	}
}
