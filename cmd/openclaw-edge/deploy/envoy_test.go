//go:build !race

// This file is excluded from race builds. Envoy's protobuf messages span sixty packages, which are
// slow to compile a second time, and the race detector has nothing to find here.

package deploy_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	bootstrapv3 "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ratelimit/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	managerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	servicev3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/goccy/go-yaml"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// uncomment returns the commented-out block of text that begins with the given first line, with the
// comment prefix removed from each line.
func uncomment(t *testing.T, text, first string) (block string) {
	t.Helper()
	for line := range strings.Lines(text) {
		margin := len(line) - len(strings.TrimLeft(line, " #"))
		switch {
		case block == "" && strings.TrimSpace(line[margin:]) == first && strings.Contains(line[:margin], "#"):
			block = line[margin:]
			text = line[:margin]
		case block != "" && !strings.HasPrefix(line, text+" "):
			return block
		case block != "":
			block += line[len(text):]
		}
	}
	if block == "" {
		t.Fatalf("no comment with %q", first)
	}
	return block
}

// envoyConfig parses an Envoy configuration as Envoy does: it converts the YAML to JSON and then to
// Envoy's protobuf messages, rejects unknown fields, and checks every constraint that the messages
// declare.
func envoyConfig(t *testing.T, text string) *bootstrapv3.Bootstrap {
	t.Helper()
	var config bootstrapv3.Bootstrap
	json, err := yaml.YAMLToJSON([]byte(text))
	if err == nil {
		err = protojson.Unmarshal(json, &config)
	}
	if err == nil {
		err = config.ValidateAll()
	}
	if err != nil {
		t.Fatal(err)
	}
	return &config
}

// Envoy itself is not available to tests, so this test validates envoy.yaml against Envoy's
// protobuf messages. No limit may be keyed by a value that the client controls, unless the lines
// for authenticated users are enabled.
func TestTheEnvoyConfigurationIsOne(t *testing.T) {
	text := deployed(t, "envoy.yaml")
	for by, text := range map[string]string{"address": text, "browser": strings.ReplaceAll(text, "#cors ", ""), "user": strings.ReplaceAll(text, "#user ", "")} {
		t.Run(by, func(t *testing.T) {
			if asked := envoyAsks(t, text); strings.Contains(fmt.Sprint(asked), "{user ? ") != (by == "user") {
				t.Errorf("it asks for %v", asked)
			}
		})
	}
}

// envoy.yaml leaves route matching to the node, so all spellings of a path share the route's bucket.
func TestEnvoyLimitsEverySpellingOfTheLogin(t *testing.T) {
	text := deployed(t, "envoy.yaml")
	n := process.Start(t, process.Options{Config: strings.Replace(edgeConfig(t, text), "5/15m", "1/d", 1)})
	n.Ready(time.Minute)
	asked := envoyAsks(t, text)
	for i, path := range []string{"/login", "/login/", "/LOGIN", "/orders", "/%6cogin", "/login%0A", "/orders", "/login;a/b"} {
		values := map[string]string{"remote_address": "203.0.113.7", "method": "POST", "host": fmt.Sprint("host", i), "path": path}
		want := http.StatusOK
		if path == "/login;a/b" { // the sixth login
			want = http.StatusTooManyRequests
		}
		if got := sendDescriptors(t, n.HTTP, asked, values); got != want {
			t.Errorf("%s: status %d, want %d", path, got, want)
		}
	}
}

// sendDescriptors returns the node's status for a request. Like Envoy with skip_if_absent, it omits
// the entries without a value.
func sendDescriptors(t *testing.T, address string, asked [][]config.EnvoyEntry, values map[string]string) int {
	t.Helper()
	var descriptors []string
	for _, d := range asked {
		var entries []string
		for _, e := range d {
			if value, present := values[e.Key]; present {
				entries = append(entries, fmt.Sprintf(`{"key":%q,"value":%q}`, e.Key, value))
			}
		}
		descriptors = append(descriptors, `{"entries":[`+strings.Join(entries, ",")+`]}`)
	}
	body := `{"domain":"edge","descriptors":[` + strings.Join(descriptors, ",") + `]}`
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

// The manual's config for headers gives each user a bucket, and leaves anonymous visitors to their
// own limit.
func TestEnvoyLimitsByAnOptionalHeader(t *testing.T) {
	page, err := os.ReadFile("../docs/integrations/envoy.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Use conditions")
	limits := strings.NewReplacer("1000, window: day", "3, refill_rate: 1/d", "100, window: day", "5, refill_rate: 1/d").Replace(blocks(section, "yaml")[0])
	n := process.Start(t, process.Options{Config: limits})
	n.Ready(patience)
	asked := envoyAsks(t, strings.ReplaceAll(deployed(t, "envoy.yaml"), "#header ", ""))
	allowed := map[string]int{}
	for i := range 10 {
		for who, values := range map[string]map[string]string{
			"office":    {"remote_address": "203.0.113.7", "x-user-id": fmt.Sprint("user", i)},
			"roaming":   {"remote_address": fmt.Sprint("198.51.100.", i), "x-user-id": "ann"},
			"anonymous": {"remote_address": "203.0.113.8"},
		} {
			values["method"] = "GET"
			if sendDescriptors(t, n.HTTP, asked, values) == http.StatusOK {
				allowed[who]++
			}
		}
	}
	if want := map[string]int{"office": 10, "roaming": 3, "anonymous": 5}; !maps.Equal(allowed, want) {
		t.Errorf("allowed %v, want %v", allowed, want)
	}
}

// The manual's route with a cost has the descriptors of any other route, and each takes that cost.
func TestEnvoyGivesARouteACost(t *testing.T) {
	page, err := os.ReadFile("../docs/integrations/envoy.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Give a route a cost")
	const indent = "                        "
	const lastRoute = indent + "- match: {prefix: /}\n"
	recipe := strings.TrimRight(indent+strings.ReplaceAll(blocks(section, "yaml")[0], "\n", "\n"+indent), " ")
	text := deployed(t, "envoy.yaml")
	route := connectionManager(t, strings.Replace(text, lastRoute, recipe+lastRoute, 1)).GetRouteConfig().VirtualHosts[0].Routes[1]
	var perRoute ratelimitv3.RateLimitPerRoute
	unpack(t, route.TypedPerFilterConfig["envoy.filters.http.ratelimit"], &perRoute)
	var got [][]config.EnvoyEntry
	for _, limit := range perRoute.RateLimits {
		got = append(got, shape(limit))
		if limit.HitsAddend.GetNumber().GetValue() != 5 {
			t.Errorf("%v costs %v, want the constant 5", shape(limit), limit.HitsAddend)
		}
	}
	if want := envoyAsks(t, text); !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("the route sends %v, want %v", got, want)
	}
}

// istioPatch parses the value of the i-th patch in the text of istio.yaml.
func istioPatch(t *testing.T, text string, i int, into proto.Message) {
	t.Helper()
	path, err := yaml.PathString(fmt.Sprintf("$.spec.configPatches[%d].patch.value", i))
	if err != nil {
		t.Fatal(err)
	}
	var value any
	if err = path.Read(strings.NewReader(text), &value); err != nil {
		t.Fatal(err)
	}
	json, err := yaml.MarshalWithOptions(value, yaml.JSON())
	if err == nil {
		err = protojson.Unmarshal(json, into)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestIstioSendsTheDescriptorsOfEnvoy(t *testing.T) {
	var filter managerv3.HttpFilter
	var host routev3.VirtualHost
	istioPatch(t, deployed(t, "istio.yaml"), 0, &filter)
	istioPatch(t, deployed(t, "istio.yaml"), 1, &host)
	var limit ratelimitv3.RateLimit
	unpack(t, filter.GetTypedConfig(), &limit)
	var got [][]config.EnvoyEntry
	for _, l := range host.RateLimits {
		valid(t, func() (proto.Message, error) { return l, nil })
		got = append(got, shape(l))
	}
	if want := envoyAsks(t, deployed(t, "envoy.yaml")); limit.Domain != "edge" || !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("domain %q with %v, want edge with %v", limit.Domain, got, want)
	}
}

func TestEnvoyWaitsForStrictLimitsAndFailsClosed(t *testing.T) {
	text := strictVariant(deployed(t, "envoy.yaml"))
	envoyAsks(t, text)
	var manager managerv3.HttpConnectionManager
	if err := envoyConfig(t, text).StaticResources.Listeners[0].FilterChains[0].Filters[0].GetTypedConfig().UnmarshalTo(&manager); err != nil {
		t.Fatal(err)
	}
	var filter ratelimitv3.RateLimit
	if err := manager.HttpFilters[0].GetTypedConfig().UnmarshalTo(&filter); err != nil {
		t.Fatal(err)
	}
	if filter.Timeout.AsDuration() <= slowDecision || !filter.FailureModeDeny || filter.StatusOnError.GetCode() != 503 {
		t.Error(&filter)
	}
}

// envoyAsks validates an Envoy configuration, and returns the descriptors that it sends to the node.
func envoyAsks(t *testing.T, text string) (asked [][]config.EnvoyEntry) {
	config := envoyConfig(t, text)

	// Envoy's validation does not cover references, so check that everything that the config names
	// is defined.
	clusters := map[string]bool{}
	for _, c := range config.StaticResources.Clusters {
		clusters[c.Name] = true
		for _, any := range c.TypedExtensionProtocolOptions {
			valid(t, any.UnmarshalNew)
		}
	}
	var manager managerv3.HttpConnectionManager
	if err := config.StaticResources.Listeners[0].FilterChains[0].Filters[0].GetTypedConfig().UnmarshalTo(&manager); err != nil {
		t.Fatal(err)
	}
	var filter ratelimitv3.RateLimit
	if err := manager.HttpFilters[0].GetTypedConfig().UnmarshalTo(&filter); err != nil {
		t.Fatal(err)
	}
	for _, m := range []interface{ ValidateAll() error }{&manager, &filter} {
		if err := m.ValidateAll(); err != nil {
			t.Error(err)
		}
	}
	if c := filter.RateLimitService.GrpcService.GetEnvoyGrpc().ClusterName; !clusters[c] {
		t.Errorf("no cluster %q", c)
	}
	rules := edgeRules(t, text)[filter.Domain]
	if len(rules) == 0 {
		t.Fatalf("no rules for the domain %q", filter.Domain)
	}
	for _, host := range manager.GetRouteConfig().VirtualHosts {
		for _, route := range host.Routes {
			if c := route.GetRoute().GetCluster(); !clusters[c] {
				t.Errorf("no cluster %q", c)
			}
			for _, limit := range route.GetRoute().RateLimits {
				d := shape(limit)
				asked = append(asked, d)
				if !matched(rules, d) {
					t.Errorf("no rule for the descriptor %v", d)
				}
			}
		}
	}
	return asked
}

func valid(t *testing.T, unpack func() (proto.Message, error)) {
	t.Helper()
	m, err := unpack()
	if err == nil {
		err = m.(interface{ ValidateAll() error }).ValidateAll()
	}
	if err != nil {
		t.Error(err)
	}
}

// edgeConfig returns the node's config from the file's header comment.
func edgeConfig(t *testing.T, text string) string {
	return uncomment(t, text, "limits:") + uncomment(t, text, "groups:") + uncomment(t, text, "envoy:")
}

// edgeRules returns the envoy section of the node's config in the file's header comment.
func edgeRules(t *testing.T, text string) map[string][]config.EnvoyRule {
	t.Helper()
	path := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(path, []byte(edgeConfig(t, text)), 0o644); err != nil {
		t.Fatal(err)
	}
	c, _, err := config.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	return c.Envoy
}

// shape returns the descriptor that Envoy builds for a rate limit. Values that come from the
// request are "?".
func shape(limit *routev3.RateLimit) (d []config.EnvoyEntry) {
	for _, a := range limit.Actions {
		switch {
		case a.GetGenericKey() != nil:
			d = append(d, config.EnvoyEntry{Key: a.GetGenericKey().DescriptorKey, Value: a.GetGenericKey().DescriptorValue})
		case a.GetRequestHeaders() != nil:
			d = append(d, config.EnvoyEntry{Key: a.GetRequestHeaders().DescriptorKey, Value: "?"})
		case a.GetRemoteAddress() != nil:
			d = append(d, config.EnvoyEntry{Key: "remote_address", Value: "?"})
		}
	}
	return d
}

func matched(rules []config.EnvoyRule, d []config.EnvoyEntry) bool {
	for _, r := range rules {
		fits := len(r.Match) == len(d) || r.Prefix && len(r.Match) < len(d)
		for i := range r.Match {
			fits = fits && r.Match[i].Key == d[i].Key && (r.Match[i].Value == "" || r.Match[i].Value == d[i].Value)
		}
		if fits {
			return true
		}
	}
	return false
}

// The manual has a command that verifies that an Istio gateway is rate limited. This test runs it
// against a stand-in for the gateway, which asks a node and returns the node's headers, as Envoy does.
func TestTheIstioCheckFailsIfNothingIsLimited(t *testing.T) {
	tier.Tool(t, "curl")
	page, err := os.ReadFile("../docs/integrations/envoy.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Set up Istio")
	withRules := blocks(string(page), "yaml")[0]
	withoutRules, _, _ := strings.Cut(withRules, "envoy:")
	for limits, want := range map[string]bool{withRules: true, withoutRules: false} {
		n := process.Start(t, process.Options{Config: limits})
		n.Ready(patience)
		gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			for _, h := range askForAddress(t, n.HTTP).ResponseHeadersToAdd {
				w.Header().Add(h.Key, h.Value)
			}
		}))
		check := exec.CommandContext(t.Context(), "sh", "-c", blocks(section, "sh")[1])
		check.Env = append(os.Environ(), "GATEWAY="+gateway.URL)
		if out, err := check.CombinedOutput(); (err == nil) != want {
			t.Errorf("with the config %s the check prints %q and returns %v", limits, out, err)
		}
		gateway.Close()
	}
}

func askForAddress(t *testing.T, node string) *servicev3.RateLimitResponse {
	const body = `{"domain":"edge","descriptors":[{"entries":[{"key":"remote_address","value":"203.0.113.7"}]}]}`
	response := new(servicev3.RateLimitResponse)
	out, err := exec.CommandContext(t.Context(), "curl", "-s", "-d", body, node+"/json").Output()
	if err == nil {
		err = protojson.Unmarshal(out, response)
	}
	if err != nil {
		t.Error(err)
	}
	return response
}
