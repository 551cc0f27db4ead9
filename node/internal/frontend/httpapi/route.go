package httpapi

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/frontend/access"
)

// handler answers a call and returns the status it answered with, or leaves an error for ServeHTTP to answer. rest is what follows the
// route's prefix in the path, still percent-encoded if the URL has a RawPath.
type handler func(w http.ResponseWriter, r *http.Request, rest string) (status int, err error)

// route is one path of openapi.yaml. Its pattern is also the label of its requests
// in openclaw_http_requests_total, so series stay bounded whatever is asked for.
//
// Why not http.ServeMux: it cleans paths, so that a key such as ".." is redirected and not
// limited, and answers 404 and 405 in plain text.
type route struct {
	pattern string
	prefix  string // of the paths, up to the pattern's first brace
	methods map[string]*method
	took    [6]func() prometheus.Observer // by class of the status. A series begins with its first call: a histogram is a dozen of them
}

// method is what answers to one, and the two counters of a busy route, resolved once: a look-up
// by three labels costs as much as the take.
type method struct {
	handle      handler
	who         access.Who
	use         dataUse
	ok, limited prometheus.Counter
}

// FastPaths returns the prefixes of the paths that package lane may serve. Their handlers write
// responses of bounded size, need neither the request's context nor an http.ResponseController, and
// keep only strings of the request. One that waits for a strict limit has its own timeout.
//
// The probes are here because clients send them over the connections of their other calls. A wait
// in a queue is not, because it ends with its context.
func FastPaths() []string {
	return []string{
		"/v1/take", "/v1/check/", "/v1/reserve/", "/v1/settle/", "/v1/renew/", "/v1/refund/", "/v1/charge/", "/v1/credit/", "/v1/reset/", "/v1/buckets/",
		"/v1/ratings", "/v1/rating-lookup", "/v1/ranking", "/v1/observe/", "/v1/wait/pause/", "/v1/wait/report/", "/healthz", "/readyz",
	}
}

func (s *API) buildRoutes() {
	s.unknown = s.newRoute("other")
	for _, it := range []struct {
		method, pattern string
		who             access.Who
		handler         handler
	}{
		{"POST", "/v1/take/{limit}/{key}", access.Open, s.call(decision.Take, s.take)},
		{"GET POST", "/v1/check/{limit}", access.Open, s.check},
		{"POST", "/v1/credit/{limit}/{key}", access.Authorized, s.once(s.call(decision.Credit, s.credit))},
		{"POST", "/v1/refund/{limit}/{key}", access.Authorized, s.callWith(decision.Take, (*decision.Service).Refund, true, s.refund)},
		{"POST", "/v1/charge/{limit}/{key}", access.Authorized, s.once(s.call(decision.Charge, s.charge))},
		{"POST", "/v1/observe/{limit}/{key}", access.Authorized, s.observe},
		{"POST", "/v1/reset/{limit}/{key}", access.Authorized, s.once(s.call(decision.Reset, s.reset))},
		{"POST", "/v1/topup/{limit}/{key}", access.Authorized, s.confirmable(s.call(decision.TopUp, s.topUp))},
		{"DELETE", "/v1/topup/{limit}/{key}", access.Authorized, s.confirmable(s.revoke)},
		{"GET", "/v1/topup/{limit}/{key}", access.Reads, s.listTopUps},
		{"GET", "/v1/buckets/{limit}/{key}", access.Reads, s.call(decision.Read, s.bucket)},
		{"POST", "/v1/reserve/{limit}/{key}", access.Authorized, s.reserveOrReplay()},
		{"POST", "/v1/settle/{id}", access.Authorized, s.settle},
		{"POST", "/v1/renew/{id}", access.Authorized, s.renew},
		{"POST", "/v1/wait/take/{limit}/{key}", access.Authorized, s.wait(decision.Take, s.take)},
		{"POST", "/v1/wait/reserve/{limit}/{key}", access.Authorized, s.wait(decision.Reserve, s.reserve)},
		{"POST", "/v1/wait/pause/{limit}/{key}", access.Authorized, s.pause},
		{"POST", "/v1/wait/report/{limit}/{key}", access.Authorized, s.report},
		{"POST", "/v1/ratings/{subject}", access.Authorized, s.rate},
		{"GET", "/v1/ratings/{subject}", access.Reads, s.rating},
		{"DELETE", "/v1/ratings/{subject}", access.Operator, withQuery(s.removeRating)},
		{"POST", "/-/forget/{node}", access.Operator, withQuery(s.forget, "force")},
		{"GET", "/-/plans/{customer}", access.Operator, s.customer},
		{"PUT", "/-/plans/{customer}", access.Operator, s.once(s.confirmable(s.setCustomer))},
		{"DELETE", "/-/plans/{customer}", access.Operator, s.once(s.confirmable(s.clearCustomer))},
		{"POST", "/-/erase/{customer}", access.Operator, s.once(s.confirmable(s.erase))},
		{"GET", "/-/plans", access.Operator, s.complete(withQuery(s.customers, "from", "orphaned"))},
		{"POST", "/-/plans", access.Operator, s.confirmable(s.importPlans)},
		{"POST", "/v1/take", access.Open, s.takeBatch},
		{"GET", "/v1/ratings", access.Reads, withQuery(s.ranking, "top", "prefix")},
		{"DELETE", "/v1/ratings", access.Operator, withQuery(s.removePrefix, "prefix")},
		{"POST", "/v1/rating-lookup", access.Reads, s.lookUpRatings},
		{"GET", "/v1/ranking", access.Reads, s.rankingPage},
		{"POST", "/-/ratings", access.Operator, s.importRatings},
		{"GET", "/-/ratings", access.Operator, s.complete(s.bulk(s.exportRatings))},
		{"GET", "/-/votes/{rater}", access.Operator, s.listVotes},
		{"DELETE", "/-/votes/{rater}", access.Operator, s.withdrawVotes},
		{"GET", "/v1/limits", access.Reads, s.limits},
		{"GET", "/v1/usage", access.Reads, s.usage},
		{"GET", "/v1/cluster", access.Reads, s.cluster},
		{"GET", "/v1/status", access.Reads, s.clusterStatus},
		{"GET", "/v1/top", access.Operator, withQuery(s.top, "n")},
		{"GET", "/v1/denials", access.Operator, s.listDenials},
		{"GET", "/v1/bans", access.Operator, s.listBans},
		{"GET", "/v1/stats", access.Operator, s.stats},
		{"GET", "/", access.Always, s.page},
		{"GET", "/page/customer", access.Reads, s.customerData},
		{"GET", "/page/{file}", access.Always, s.page},
		{"GET", "/openapi.json", access.Always, s.openAPI},
		{"GET", "/healthz", access.Always, s.healthz},
		{"GET", "/readyz", access.Always, s.readyz},
		{"POST", "/json", access.Open, s.envoyJSON},
		{"GET", "/healthcheck", access.Always, s.envoyHealth},
		{"POST", "/-/reload", access.Operator, withQuery(s.reloadFile, "force")},
		{"POST", "/-/preview", access.Operator, s.preview},
		{"POST", "/-/refill", access.Operator, withQuery(s.refill, "paused")},
		{"POST", "/-/failover", access.Operator, s.failover},
		{"POST", "/-/snapshot", access.Operator, withQuery(s.snapshot, "accept_loss")},
		{"GET", "/-/usage", access.Operator, s.complete(s.exportUsage)},
		{"GET", "/-/backup", access.Operator, s.backup},
		{"POST", "/-/restore", access.Operator, s.confirmable(s.restore)},
	} {
		i := slices.IndexFunc(s.routes, func(r *route) bool { return r.pattern == it.pattern })
		if i < 0 {
			i, s.routes = len(s.routes), append(s.routes, s.newRoute(it.pattern))
		}
		methods := strings.Fields(it.method)
		if it.method == "GET" {
			methods = append(methods, "HEAD") // net/http leaves the body out
		}
		for _, name := range methods {
			count := func(status string) prometheus.Counter { return s.requests.WithLabelValues(status, it.pattern, name) }
			s.routes[i].methods[name] = &method{it.handler, it.who, dataUseOf(it.method, it.pattern, it.who), count("200"), count("429")}
		}
	}
}

func (s *API) newRoute(pattern string) *route {
	r := &route{pattern: pattern, methods: map[string]*method{}}
	r.prefix, _, _ = strings.Cut(pattern, "{")
	for class := range r.took {
		r.took[class] = sync.OnceValue(func() prometheus.Observer { return s.took.WithLabelValues(pattern, strconv.Itoa(class)+"xx") })
	}
	return r
}

// clockZero is where latencies are read from: the monotonic clock alone. time.Now reads the wall clock besides, and costs twice as much.
var clockZero = time.Now()

func (s *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	began := time.Since(clockZero)
	at, rest := s.find(cmp.Or(r.URL.RawPath, r.URL.Path))
	m := at.methods[r.Method]
	status, err := 0, s.admit(at, m, w, r)
	if err == nil {
		status, err = s.handle(at, m, w, r, rest)
	}
	if err != nil {
		if mustHangUp(at, r, err) && connOf(w, r) != nil {
			s.count(at, m, r.Method, http.StatusServiceUnavailable)
			panic(http.ErrAbortHandler)
		}
		status = s.refuse(w, err)
	}
	s.count(at, m, r.Method, status)
	at.took[status/100]().Observe((time.Since(clockZero) - began).Seconds())
}

// handle turns a panic of the handler into an error, which is logged and answered with 500. net/http would drop the connection, and log at
// debug level.
func (s *API) handle(at *route, m *method, w http.ResponseWriter, r *http.Request, rest string) (status int, err error) {
	defer func() {
		if fault := recover(); fault != nil {
			if s.Panics != nil {
				s.Panics.Inc()
			}
			err = fmt.Errorf("panic: %v\n%s", fault, debug.Stack())
		}
	}()
	return s.serveWithData(at, m, w, r, rest)
}

// find is the route of a path. One without a brace has a single path.
func (s *API) find(path string) (at *route, rest string) {
	for _, r := range s.routes {
		if rest, ok := strings.CutPrefix(path, r.prefix); ok && (rest == "" || r.prefix != r.pattern) {
			return r, rest
		}
	}
	return s.unknown, ""
}

var errNoRoute = &api.Refusal{Status: http.StatusNotFound, Code: api.CodeNoRoute,
	Detail: "nothing is at this path; POST /v1/take/{limit}/{key} consumes a token, and GET /openapi.json lists all endpoints"}

// admit refuses what no route answers to, and what the caller may not do.
func (s *API) admit(at *route, m *method, w http.ResponseWriter, r *http.Request) error {
	switch {
	case at == s.unknown:
		return errNoRoute
	case m == nil:
		allow := strings.Join(slices.Sorted(maps.Keys(at.methods)), ", ")
		w.Header().Set("Allow", allow)
		return &api.Refusal{Status: http.StatusMethodNotAllowed, Detail: "method not allowed; " + at.pattern + " supports " + allow}
	case m.who > s.Gate.Free && at.prefix == "/v1/check/" && s.Gate.Accepts(m.who, r.Header.Get(proxyAuthorization)):
		return nil
	case m.who == access.Open && m.who <= s.Gate.Free:
		return s.rejectWebPage(at, r)
	}
	return s.authorize(m.who, w, r)
}

// authorize rejects a request that lacks the token for who.
func (s *API) authorize(who access.Who, w http.ResponseWriter, r *http.Request) error {
	if who <= s.Gate.Free {
		return nil
	}
	authorization := authorizationOf(r)
	if s.Gate.Accepts(who, authorization) {
		return nil
	}
	no := s.Gate.Ask(who, s.isLocal(r), authorization, r.RemoteAddr)
	if no == nil {
		return nil
	}
	if who == access.Open || who == access.Authorized { // the other routes are for people and monitoring
		decision.RejectionsOf(s.Limiter).BadToken()
	}
	if no.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	return no
}

// authorizationOf returns the header Authorization. Header.Get would check the name's spelling each time.
func authorizationOf(r *http.Request) string {
	if values := r.Header["Authorization"]; len(values) > 0 {
		return values[0]
	}
	return ""
}

// count counts a request; m is nil if the route does not answer to its method.
func (s *API) count(at *route, m *method, name string, status int) {
	switch {
	case m != nil && status == http.StatusOK:
		m.ok.Inc()
	case m != nil && status == http.StatusTooManyRequests:
		m.limited.Inc()
	default:
		s.requests.WithLabelValues(strconv.Itoa(status), at.pattern, caller.Method(name)).Inc()
	}
}
