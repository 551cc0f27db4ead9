package httpapi

import (
	"errors"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
)

// This file declines requests while the node is loading, or is not ready for a caller who requires
// that.

// dataUse is what a route does with the node's data.
type dataUse uint8

const (
	changesData dataUse = iota
	readsData
	needsNoData // it answers while the node is loading
)

const checkPattern = "/v1/check/{limit}"

// aboutTheNode lists the routes that show or operate the node itself, apart from those that are
// open to everyone.
var aboutTheNode = []string{
	"/v1/cluster", "/v1/status", "/v1/stats", "/v1/limits", "/v1/top", "/v1/denials",
	"/-/forget/{node}", "/-/reload", "/-/refill", "/-/failover",
}

// dataUseOf classifies a row of the route table.
func dataUseOf(methods, pattern string, who access.Who) dataUse {
	switch {
	case who == access.Always || slices.Contains(aboutTheNode, pattern):
		return needsNoData
	case methods == "GET" || who == access.Reads || pattern == "/-/snapshot" || pattern == "/-/preview":
		return readsData
	}
	return changesData
}

var (
	requireReadyHeader = http.CanonicalHeaderKey(api.HeaderRequireReady)

	errNotReady = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true,
		Detail: "this node is not ready; nothing was changed; retry on another node, or without " + api.HeaderRequireReady}
)

// serveWithData runs the handler of a request if the node may decide it, and otherwise declines the
// request.
func (s *API) serveWithData(at *route, m *method, w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	switch {
	case m.use == needsNoData:
	case requiresReady(at, r) && !s.isReady():
		w.Header()[api.HeaderNotReady] = []string{"1"}
		return 0, errNotReady
	case s.start.IsLoading() && !s.start.AwaitData(r.Context(), connOf(w, r), patienceOf(r)):
		return s.decline(at, w, r, rest)
	case m.use == changesData:
		s.start.Use()
	}
	s.start.AwaitWindow()
	return m.handle(w, r, rest)
}

// requiresReady ignores the header in a proxy's check. Proxies copy their visitors' headers and
// fail open on 503, so a visitor could evade all limits during a partition.
func requiresReady(at *route, r *http.Request) bool {
	return slices.Contains(r.Header[requireReadyHeader], "1") && (at.pattern != checkPattern || r.Header["X-Forwarded-For"] == nil)
}

func (s *API) isReady() bool {
	if s.start.IsLoading() {
		return false
	}
	if s.State == nil {
		return true
	}
	state, _ := s.State()
	return state == api.Ready
}

// patienceOf returns how long a request may wait. Most of an announced timeout is left for the
// network and the decision: a strict limit can need three of its four seconds.
func patienceOf(r *http.Request) time.Duration {
	ms, err := strconv.ParseUint(r.Header.Get(timeoutHeader), 10, 32)
	if err != nil {
		return startup.MaxWait
	}
	return time.Duration(ms) * time.Millisecond / 4
}

// connOf returns the connection of a request, or nil if the request did not come through one of the
// node's listeners.
func connOf(w http.ResponseWriter, r *http.Request) net.Conn {
	if fast, ok := w.(interface{ NetConn() net.Conn }); ok {
		return fast.NetConn()
	}
	return startup.ConnOf(r.Context())
}

// decline answers a request to a loading node, and changes nothing. See decision.Decline.
func (s *API) decline(at *route, w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	op := decision.Take
	switch at.prefix {
	case "/v1/reserve/", "/v1/wait/reserve/":
		op = decision.Reserve
		fallthrough
	case "/v1/take/", "/v1/wait/take/":
		name, _, err := bucketPath(r, rest)
		if err == nil && r.Header[api.HeaderReplay] == nil && s.decisions.MayBeStrict(&decision.Request{Name: name}) {
			return s.callWith(op, (*decision.Service).Decline, false, s.take)(w, r, rest)
		}
	case "/v1/take":
		return s.declineBatch(w, r)
	case "/json":
		r = r.WithContext(startup.WithDeclined(r.Context()))
		return s.envoyJSON(w, r, rest)
	}
	return 0, decision.ErrLoading
}

func (s *API) declineBatch(w http.ResponseWriter, r *http.Request) (int, error) {
	results, err := s.prepareBatch(w, r, new(batch))
	if err != nil {
		return 0, decision.ErrLoading // the limits may not have arrived either
	}
	all, err := s.decisions.DeclineAll(results)
	if err != nil {
		return 0, err
	}
	return s.writeBatch(w, &all, results), nil
}

// mustHangUp reports whether a request that has failed with err must get no response. Proxies and
// the Worker try their next node only if this one looks unreachable. Cloudflare adds CF-Worker to a
// Worker's requests, and the full JavaScript client differs by announcing its timeout.
func mustHangUp(at *route, r *http.Request, err error) bool {
	isWorker := r.Header["Cf-Worker"] != nil && r.Header[timeoutHeader] == nil
	return errors.Is(err, decision.ErrLoading) && (at.pattern == checkPattern || isWorker)
}
