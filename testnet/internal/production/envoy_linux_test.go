package production_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	servicev3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/openclaw/edge/testnet/internal/envoylb"
	"github.com/openclaw/edge/testnet/internal/production"
	"github.com/openclaw/edge/testnet/tier"
)

// No node passes Envoy's health check while its region is cut off, or for a moment in a rolling
// restart without pauses. A node still decides each visit.
func TestEnvoyAsksAnUnreadyNode(t *testing.T) {
	tier.Full(t)
	only := caller{name: "envoy", start: envoy, proof: "RateLimit"}
	regionCutOff := fault{
		name: "cut off with its node",
		cause: func(c *production.Cluster) {
			c.Cut(nearest, production.Nodes[1:]...)
			c.Cut(only.name, production.Nodes[1:]...)
		},
		repair: (*production.Cluster).Heal,
	}
	w := connect(t, production.Options{RoundTrip: distance}, checkout(t), []caller{only})
	w.play(regionCutOff, allRestarted)
}

// envoyImitation is a gRPC client with the settings of envoy.yaml, because Envoy is not available
// to tests. It has the file's TLS, metadata, timeouts and health checks, and package envoylb chooses
// its nodes. Unlike Envoy, it sends checks and calls on one connection, and also repeats a call that
// a broken connection has ended.
type envoyImitation struct {
	*site
	config    envoylb.Config
	timeout   time.Duration
	endpoints map[string]*endpoint // by address
}

type endpoint struct {
	*grpc.ClientConn
	healthy atomic.Bool
}

func envoy(s *site) {
	s.configure("integrations/envoy.md", "192.0.2.1", s.Addr(production.Nodes[0]), "192.0.2.2", s.Addr(production.Nodes[1]))
	config, err := envoylb.Parse(read(s.t, s.dir, "envoy-production.yaml"))
	must(s.t, err)
	e := &envoyImitation{site: s, config: config, endpoints: map[string]*endpoint{}}
	e.timeout = e.duration(config.Filter.Get("timeout"))
	for _, p := range config.Endpoints {
		if e.endpoints[p.Address] == nil {
			e.addEndpoint(p.Address)
		}
	}
	s.Serve(s.name, siteAddress, e)
}

func (e *envoyImitation) duration(setting gjson.Result) time.Duration {
	d, err := time.ParseDuration(setting.String())
	must(e.t, err)
	return d
}

func (e *envoyImitation) credentials() credentials.TransportCredentials {
	validation := e.config.Cluster.Get("transport_socket.typed_config.common_tls_context.validation_context")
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
			MinConnectTimeout: e.duration(e.config.Cluster.Get("connect_timeout")),
		}))
	must(e.t, err)
	p := &endpoint{ClientConn: conn}
	e.endpoints[address] = p

	settings := e.config.Cluster.Get("health_checks.0")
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
	case err != nil && e.config.Filter.Get("failure_mode_deny").Bool():
		w.WriteHeader(http.StatusInternalServerError)
	case verdict.GetOverallCode() == servicev3.RateLimitResponse_OVER_LIMIT:
		w.WriteHeader(http.StatusTooManyRequests)
	}
}

func (e *envoyImitation) ask(ctx context.Context, visitor string) (verdict *servicev3.RateLimitResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	service := e.config.Filter.Get("rate_limit_service.grpc_service")
	for _, m := range service.Get("initial_metadata").Array() {
		ctx = metadata.AppendToOutgoingContext(ctx, m.Get("key").String(), m.Get("value").String())
	}
	request := &servicev3.RateLimitRequest{
		Domain:      e.config.Filter.Get("domain").String(),
		Descriptors: []*commonv3.RateLimitDescriptor{{Entries: []*commonv3.RateLimitDescriptor_Entry{{Key: "remote_address", Value: visitor}}}},
	}
	err = errors.New("no healthy upstream")
	e.config.Call(envoylb.Nodes{
		Passed: func(address string) bool { return e.endpoints[address].healthy.Load() },
		Random: rand.IntN,
		Attempt: func(address string) envoylb.Outcome {
			var header metadata.MD // stays empty if the status is in the headers
			var node peer.Peer
			verdict, err = servicev3.NewRateLimitServiceClient(e.endpoints[address]).ShouldRateLimit(ctx, request, grpc.Header(&header), grpc.Peer(&node))
			switch {
			case status.Code(err) != codes.Unavailable || len(header) > 0:
				return envoylb.Final
			case node.Addr == nil:
				return envoylb.ConnectFailure
			}
			return envoylb.Declined
		},
	})
	return verdict, err
}
