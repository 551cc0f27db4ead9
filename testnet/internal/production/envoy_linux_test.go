package production_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	servicev3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/goccy/go-yaml"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/openclaw/edge/testnet/internal/production"
)

// envoyImitation is a gRPC client with the settings of envoy.yaml, because Envoy is not available to tests. It has the file's endpoints, TLS,
// metadata, timeouts, health checks and retry. Unlike Envoy, it sends checks and calls on one connection, and also repeats a call that a
// broken connection has ended.
type envoyImitation struct {
	*site
	filter, cluster gjson.Result
	timeout         time.Duration
	endpoints       []*endpoint // by priority
}

type endpoint struct {
	*grpc.ClientConn
	healthy atomic.Bool
}

func envoy(s *site) {
	s.configure("integrations/envoy.md", "192.0.2.1", s.Addr(production.Nodes[0]), "192.0.2.2", s.Addr(production.Nodes[1]))
	text, err := yaml.YAMLToJSON([]byte(read(s.t, s.dir, "envoy-production.yaml")))
	must(s.t, err)
	config := gjson.GetBytes(text, "static_resources")
	e := &envoyImitation{site: s}
	e.filter = config.Get(`listeners.0.filter_chains.0.filters.0.typed_config.http_filters.#(name=="envoy.filters.http.ratelimit").typed_config`)
	e.cluster = config.Get(fmt.Sprintf("clusters.#(name==%q)", e.filter.Get("rate_limit_service.grpc_service.envoy_grpc.cluster_name").String()))
	e.timeout = e.duration(e.filter.Get("timeout"))
	for _, address := range e.cluster.Get("load_assignment.endpoints.#.lb_endpoints.0.endpoint.address.socket_address").Array() {
		e.addEndpoint(net.JoinHostPort(address.Get("address").String(), address.Get("port_value").String()))
	}
	s.Serve(s.name, siteAddress, e)
}

func (e *envoyImitation) duration(setting gjson.Result) time.Duration {
	d, err := time.ParseDuration(setting.String())
	must(e.t, err)
	return d
}

func (e *envoyImitation) credentials() credentials.TransportCredentials {
	validation := e.cluster.Get("transport_socket.typed_config.common_tls_context.validation_context")
	if !validation.Exists() {
		return insecure.NewCredentials()
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(e.Run("ssh " + e.name + " cat " + validation.Get("trusted_ca.filename").String())))
	return credentials.NewTLS(&tls.Config{RootCAs: roots, ServerName: validation.Get("match_typed_subject_alt_names.0.matcher.exact").String()})
}

// addEndpoint returns after the first health check, before which Envoy does not listen.
func (e *envoyImitation) addEndpoint(address string) {
	const soon = 50 * time.Millisecond // Envoy connects whenever it needs to
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(e.credentials()),
		grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return e.Dial(ctx, e.name, "", to) }),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: soon, MaxDelay: soon, Multiplier: 1},
			MinConnectTimeout: e.duration(e.cluster.Get("connect_timeout")),
		}))
	must(e.t, err)
	p := &endpoint{ClientConn: conn}
	e.endpoints = append(e.endpoints, p)

	settings := e.cluster.Get("health_checks.0")
	interval := e.duration(settings.Get("interval"))
	timeout := e.duration(settings.Get("timeout"))
	failures := int64(0)
	check := func() {
		ctx, cancel := context.WithTimeout(e.t.Context(), timeout)
		defer cancel()
		request := &grpc_health_v1.HealthCheckRequest{Service: settings.Get("grpc_health_check.service_name").String()}
		r, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, request)
		if err == nil {
			failures = 0
			p.healthy.Store(r.Status == grpc_health_v1.HealthCheckResponse_SERVING)
			return
		}
		failures++
		if failures >= settings.Get("unhealthy_threshold").Int() {
			p.healthy.Store(false)
		}
	}
	check()
	var checking sync.WaitGroup
	checking.Go(func() {
		for {
			select {
			case <-time.After(interval):
				check()
			case <-e.t.Context().Done():
				return
			}
		}
	})
	e.t.Cleanup(func() {
		checking.Wait()
		conn.Close()
	})
}

func (e *envoyImitation) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	visitor, _, _ := net.SplitHostPort(r.RemoteAddr)
	verdict, err := e.ask(r.Context(), visitor)
	for _, h := range verdict.GetResponseHeadersToAdd() {
		w.Header().Add(h.Key, h.Value)
	}
	switch {
	case err != nil && e.filter.Get("failure_mode_deny").Bool():
		w.WriteHeader(http.StatusInternalServerError)
	case verdict.GetOverallCode() == servicev3.RateLimitResponse_OVER_LIMIT:
		w.WriteHeader(http.StatusTooManyRequests)
	}
}

// ask calls the first healthy endpoint, and the next if the retry policy says so.
func (e *envoyImitation) ask(ctx context.Context, visitor string) (*servicev3.RateLimitResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	service := e.filter.Get("rate_limit_service.grpc_service")
	for _, m := range service.Get("initial_metadata").Array() {
		ctx = metadata.AppendToOutgoingContext(ctx, m.Get("key").String(), m.Get("value").String())
	}
	retries := slices.Contains(strings.Split(service.Get("retry_policy.retry_on").String(), ","), "unavailable")
	request := &servicev3.RateLimitRequest{
		Domain:      e.filter.Get("domain").String(),
		Descriptors: []*commonv3.RateLimitDescriptor{{Entries: []*commonv3.RateLimitDescriptor_Entry{{Key: "remote_address", Value: visitor}}}},
	}
	for _, p := range e.endpoints {
		if !p.healthy.Load() {
			continue
		}
		verdict, err := servicev3.NewRateLimitServiceClient(p).ShouldRateLimit(ctx, request)
		if !retries || status.Code(err) != codes.Unavailable {
			return verdict, err
		}
	}
	return nil, errors.New("no healthy upstream")
}
