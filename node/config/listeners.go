package config

import (
	"cmp"
	"fmt"
	"net"
	"reflect"
	"strconv"

	"github.com/openclaw/edge/node/internal/request/netset"
)

// checkPorts rejects two listeners on one address. It leaves out gRPC at its default address, which
// a node without rules for Envoy can do without.
func (c *Config) checkPorts() error {
	if c.NoListen {
		return nil
	}
	host, _, _ := net.SplitHostPort(c.HTTP) // Check reports an invalid address
	type listener struct{ flag, address string }
	all := []listener{{"--http", c.HTTP}, {"--metrics-port", net.JoinHostPort(host, strconv.Itoa(c.MetricsPort))}, {"--redis", c.Redis}, {"--gossip", c.Gossip}}
	if c.Envoy != nil || c.GRPC != Default().GRPC {
		all = append(all, listener{"--grpc", c.GRPC})
	}
	for i, one := range all {
		for _, other := range all[:i] {
			if overlap(one.address, other.address) {
				return fmt.Errorf("%s and %s both use %s; give one of them another port", other.flag, one.flag, one.address)
			}
		}
	}
	return nil
}

// overlap reports whether it is certain that two listen addresses cannot both be bound.
func overlap(a, b string) bool {
	hostA, port, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	if port != portB || port == "" || port == "0" {
		return false
	}
	isAll := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	return hostA == hostB || isAll(hostA) || isAll(hostB)
}

// checkCallers rejects a node from which other machines could take without authentication, unless
// its operator has said so. Neither default is safe: one leaves credits open, and the other would
// reject every request of a proxy that has no token.
func (c *Config) checkCallers() error {
	isStated := c.APIRequireToken || c.APIAllowAnonymous || c.TLS.ClientCA != ""
	flag, address := c.remoteListener()
	if isStated || flag == "" || c.isTrial() {
		return nil
	}
	where := "under api"
	required, open := "require_token: true", "require_token: false"
	if c.APITokenEnv == "" {
		where = "at the top level"
		required, open = "api: {token_env: OPENCLAW_API_TOKEN, require_token: true}", "api: {require_token: false}"
	}
	return fmt.Errorf("api.require_token: missing, but other machines can reach %s %s. In %s, add one of these %s:\n"+
		"  %s  # takes and checks need the API token\n"+
		"  %s  # anyone who reaches the port can use up any customer's limits and credits\n"+
		"If callers already take without the token, begin with false, give them the token, and then change it to true",
		flag, address, cmp.Or(c.File, "a config file for --config"), where, required, open)
}

// remoteListener returns the flag and the address of a listener for takes that is not on loopback,
// or two empty strings.
func (c *Config) remoteListener() (flag, address string) {
	switch {
	case (!c.NoListen || c.ServeAPI) && isRemote(c.HTTP):
		return "--http", c.HTTP
	case c.NoListen:
		return "", ""
	case isRemote(c.GRPC):
		return "--grpc", c.GRPC
	case isRemote(c.Redis):
		return "--redis", c.Redis
	}
	return "", ""
}

// isTrial reports whether the node is alone with the built-in limits, as in the quick start of the
// container. These limits have no credits.
func (c *Config) isTrial() bool {
	isAlone := len(c.Join) == 0 && !isRemote(c.Gossip)
	return isAlone && c.File == "" && reflect.DeepEqual(c.Limits, builtinLimits())
}

// isRemote reports whether other machines may reach a listen address. An invalid one is not remote.
func isRemote(address string) bool {
	_, _, err := net.SplitHostPort(address)
	return err == nil && !netset.IsLoopback(address)
}
