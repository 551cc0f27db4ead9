// Package envoylb models how Envoy chooses a node for a rate limit call, because Envoy is not
// available to tests. It reads the priorities, panic threshold and retry policy from a config file.
//
// The rules are those of Envoy's documentation on priority levels, the panic threshold and retries,
// for a static cluster with one endpoint in each priority.
package envoylb

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/tidwall/gjson"
)

// Config is the rate limit filter of an Envoy config, and the cluster that it calls.
type Config struct {
	Filter, Cluster gjson.Result
	Endpoints       []Endpoint // by priority
}

// Endpoint is an entry of the cluster. Several can have the same address.
type Endpoint struct {
	Address   string
	IsChecked bool // without health checks, an endpoint always counts as healthy
}

// Outcome is how an attempt ends. Those that Envoy can retry have their names in retry_on.
type Outcome string

// The outcomes of an attempt.
const (
	Declined       Outcome = "unavailable"     // UNAVAILABLE in the response's headers
	ConnectFailure Outcome = "connect-failure" // nothing was sent
	Final          Outcome = "final"           // a decision, a status in trailers, or the call's timeout
)

// Parse reads the text of a config file.
func Parse(text string) (Config, error) {
	json, err := yaml.YAMLToJSON([]byte(text))
	if err != nil {
		return Config{}, err
	}
	var c Config
	resources := gjson.GetBytes(json, "static_resources")
	c.Filter = resources.Get(`listeners.0.filter_chains.0.filters.0.typed_config.http_filters.#(name=="envoy.filters.http.ratelimit").typed_config`)
	c.Cluster = resources.Get(fmt.Sprintf("clusters.#(name==%q)", c.Filter.Get("rate_limit_service.grpc_service.envoy_grpc.cluster_name").String()))
	if kind := c.Cluster.Get("type").String(); kind != "STATIC" {
		return Config{}, fmt.Errorf("a cluster of type %q is not modeled", kind)
	}
	for i, group := range c.Cluster.Get("load_assignment.endpoints").Array() {
		if group.Get("priority").Int() != int64(i) || group.Get("lb_endpoints.#").Int() != 1 {
			return Config{}, fmt.Errorf("want one endpoint with priority %d, got %s", i, group)
		}
		endpoint := group.Get("lb_endpoints.0.endpoint")
		socket := endpoint.Get("address.socket_address")
		c.Endpoints = append(c.Endpoints, Endpoint{
			Address:   net.JoinHostPort(socket.Get("address").String(), socket.Get("port_value").String()),
			IsChecked: c.Cluster.Get("health_checks.0").Exists() && !endpoint.Get("health_check_config.disable_active_health_check").Bool(),
		})
	}
	return c, nil
}

// Nodes is what a call meets.
type Nodes struct {
	Passed  func(address string) bool    // reports the result of the last health check
	Attempt func(address string) Outcome // sends the call
	Random  func(n int) int              // like rand.IntN
}

// Call makes the attempts of one call. It makes none if Envoy finds no healthy upstream.
func (c Config) Call(nodes Nodes) {
	policy := c.Filter.Get("rate_limit_service.grpc_service.retry_policy")
	retryOn := strings.Split(policy.Get("retry_on").String(), ",")
	skipsAttempted := policy.Get("retry_priority.name").String() == "envoy.retry_priorities.previous_priorities" &&
		policy.Get("retry_priority.typed_config.update_frequency").Int() == 1
	var attempted []int
	for range 1 + intOr(policy.Get("num_retries"), 1) {
		priority, ok := c.choose(nodes, &attempted)
		if !ok || !slices.Contains(retryOn, string(nodes.Attempt(c.Endpoints[priority].Address))) {
			return
		}
		if skipsAttempted {
			attempted = append(attempted, priority)
		}
	}
}

// choose returns the first healthy priority that was not attempted, and starts over if all were.
// If none is healthy, Envoy panics and picks any, unless the threshold is 0.
func (c Config) choose(nodes Nodes, attempted *[]int) (priority int, ok bool) {
	var healthy []int
	for i, e := range c.Endpoints {
		if !e.IsChecked || nodes.Passed(e.Address) {
			healthy = append(healthy, i)
		}
	}
	for _, i := range healthy {
		if !slices.Contains(*attempted, i) {
			return i, true
		}
	}
	*attempted = nil
	if len(healthy) > 0 {
		return healthy[0], true
	}
	return nodes.Random(len(c.Endpoints)), intOr(c.Cluster.Get("common_lb_config.healthy_panic_threshold.value"), 50) > 0
}

func intOr(setting gjson.Result, standard int64) int64 {
	if setting.Exists() {
		return setting.Int()
	}
	return standard
}
