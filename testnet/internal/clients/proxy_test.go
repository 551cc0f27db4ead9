package clients

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
)

// A fault is what a proxy does with requests. "drop renew" applies drop to renewals only, and ""
// forwards everything.
type fault string

const (
	refuse   fault = "refuse"    // close the port and all connections
	hang     fault = "hang"      // neither forward nor respond
	drop     fault = "drop"      // forward, then close the connection without a response
	late     fault = "late"      // forward, and never respond
	slow     fault = "slow"      // forward, and delay an allowed request by 1.5 s
	stalled  fault = "stalled"   // close the connection, and keep the request for takeStalled
	stale    fault = "stale"     // close a connection that is reused, without forwarding
	gateway  fault = "gateway"   // forward, then respond with a load balancer's 502
	internal fault = "internal"  // respond with a node's 500
	starting fault = "starting"  // respond with a node's 503, which says that nothing was counted
	crowded  fault = "crowded"   // respond with a node's 503 for a key that has too many reservations
	website  fault = "website"   // respond with 200 and HTML
	gone     fault = "gone"      // respond with a node's 410
	noQuorum fault = "undecided" // respond like a strict limit without a coordinator

	lost      fault = "lost"      // like drop, but a 428 is passed on
	muddled   fault = "muddled"   // forward, then respond with a node's 503 that leaves the outcome open
	deposed   fault = "deposed"   // forward, then respond with undecided instead of 200
	forgotten fault = "forgotten" // respond to renewals and settlements with the 410 for a reservation that is too old
	unapplied fault = "unapplied" // accept a settlement, and lose it
	unpaid    fault = "unpaid"    // accept a charge like a node without a leader, and lose it
	keyless   fault = "keyless"   // like unpaid, and also ignore the idempotency key
	accepted  fault = "accepted"  // respond to a settlement with a node's 202
	orphaned  fault = "orphaned"  // like gone for settlements, and like drop for other requests
	blocked   fault = "blocked"   // respond with a node's 403 for a blocked customer
	exhausted fault = "exhausted" // respond with a node's 429

	full        fault = "full"        // respond with the 429 for a full queue
	unavailable fault = "unavailable" // respond with the 429 of a node that cannot serve the queue

	noRoom  fault = "no-room"  // respond with the 507 of a cluster that has its maximum of votes
	noRoute fault = "no-route" // respond with a node's 404 for a URL with a wrong path

	unready fault = "unready" // fail /readyz, and decline the requests that require readiness
)

// proxy stands between one client and one node.
type proxy struct {
	addr, node string
	rewords    bool          // see reword
	distance   time.Duration // its round trip
	clockAhead time.Duration // makes the client's clock seem ahead in the times of votes

	mu     sync.Mutex // guards the rest
	server *http.Server
	fault  fault
	seen   map[string]int  // requests by path, and by endpoint, such as "take"
	waits  []time.Duration // how long each queued request was willing to wait
	kept   []*http.Request // see stalled

	pass int             // see holdAfter
	hold <-chan struct{} // nil: no request is held
}

var upstream = &http.Transport{MaxIdleConnsPerHost: 64}

// reused is the context key of a connection's *atomic.Bool, which is set by its first request.
type reused struct{}

func (p *proxy) inject(t *testing.T, f fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fault = f
	switch {
	case f == refuse && p.server != nil:
		p.server.Close()
		p.server = nil
	case f != refuse && p.server == nil:
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", p.addr)
		if err != nil {
			t.Fatal(err)
		}
		serving := make(chan struct{}) // Close releases the port only after Serve has begun
		p.server = &http.Server{
			Handler:     p,
			BaseContext: func(net.Listener) context.Context { close(serving); return context.Background() },
			ConnContext: func(ctx context.Context, _ net.Conn) context.Context {
				return context.WithValue(ctx, reused{}, new(atomic.Bool))
			},
		}
		go p.server.Serve(distantListener{l, p.distance})
		<-serving
	}
}

// count returns the number of requests to an endpoint, or to all if it is "".
func (p *proxy) count(endpoint string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.seen[endpoint]
}

// sawWaitOfAtMost reports whether a queued request was willing to wait no longer than most.
func (p *proxy) sawWaitOfAtMost(most time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waits) > 0 && slices.Min(p.waits) <= most
}

// takeStalled returns the requests that the fault stalled has kept from the node.
func (p *proxy) takeStalled() []*http.Request {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept := p.kept
	p.kept = nil
	return kept
}

func (p *proxy) resetCounts() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen = map[string]int{}
}

// holdAfter makes all but the first n requests wait until hold is closed.
func (p *proxy) holdAfter(n int, hold <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pass, p.hold = n, hold
}

// note counts a request, and returns the fault to apply to it. If the request must be held, it also
// returns the channel to wait for.
func (p *proxy) note(r *http.Request) (_ fault, hold <-chan struct{}) {
	endpoint, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v1/"), "/")
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.URL.Path != "/readyz" { // no caller waits for a check
		p.seen[endpoint]++
		p.seen[r.URL.Path]++
		p.seen[""]++
	}
	if wait, err := time.ParseDuration(r.Header.Get(api.HeaderWait)); err == nil {
		p.waits = append(p.waits, wait)
	}
	if p.seen[""] > p.pass {
		hold = p.hold
	}
	if p.fault == forgotten && endpoint != "renew" && endpoint != "settle" {
		return "", hold
	}
	if p.fault == orphaned {
		if endpoint == "settle" {
			return gone, hold
		}
		return drop, hold
	}
	if f, only, _ := strings.Cut(string(p.fault), " "); only == "" || only == endpoint {
		return fault(f), hold
	}
	return "", hold
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f, hold := p.note(r)
	if hold != nil {
		<-hold
	}
	sent, _ := io.ReadAll(r.Body)
	if r.Context().Value(reused{}).(*atomic.Bool).Swap(true) && f == stale {
		panic(http.ErrAbortHandler)
	}
	if f == unready && (r.URL.Path == "/readyz" || r.Header.Get(api.HeaderRequireReady) != "") {
		w.Header().Set(api.HeaderNotReady, "1")
		p.fail(w, api.CodeNotApplied, api.Problem{Status: 503, State: api.NoMajority, Detail: "this node is not ready; nothing was changed"})
		return
	}
	switch f {
	case hang:
		<-r.Context().Done()
	case internal:
		p.fail(w, api.CodeOther, api.Problem{Status: 500, Detail: "internal error"})
	case starting:
		w.Header().Set("Retry-After", "1")
		p.fail(w, api.CodeNotApplied, api.Problem{Status: 503, Detail: "this node has not learned the cluster time yet; nothing was counted"})
	case crowded:
		p.fail(w, api.CodeNotApplied, api.Problem{Status: 503, Detail: "this key has reached its maximum of 10000 reservations; use a shorter ttl"})
	case blocked:
		p.fail(w, api.CodeOther, api.Problem{Status: 403, Reason: api.ReasonBlocked, Detail: "this customer is blocked: card declined"})
	case exhausted:
		w.WriteHeader(http.StatusTooManyRequests)
		json.NewEncoder(w).Encode(api.Take{Limit: "hundred", RetryAfterMS: 1000, Reason: api.ReasonRateLimited, Again: new(bool)})
	case full, unavailable:
		w.WriteHeader(http.StatusTooManyRequests)
		json.NewEncoder(w).Encode(api.Take{Limit: "hundred", RetryAfterMS: 1000, Reason: api.ReasonRateLimited, Queue: api.QueueState(f)})
	case noRoom:
		p.fail(w, api.CodeOther, api.Problem{Status: 507, Detail: "the cluster has reached its maximum number of subjects"})
	case noRoute:
		p.fail(w, api.CodeNoRoute, api.Problem{Status: 404, Detail: "nothing is at this path"})
	case gone:
		p.fail(w, api.CodeOther, api.Problem{Status: 410, Detail: "no node has this reservation"})
	case forgotten:
		p.fail(w, api.CodeReservationExpired, api.Problem{Status: 410, Detail: "this reservation expired at 2030-01-01T00:00:00Z"})
	case unapplied:
		json.NewEncoder(w).Encode(api.Settled{ID: strings.TrimPrefix(r.URL.Path, "/v1/settle/")})
	case unpaid:
		json.NewEncoder(w).Encode(api.Charged{ChargedPart: api.ChargedPart{Limit: "exact"}, Applied: new(false), Again: new(false)})
	case keyless:
		json.NewEncoder(w).Encode(api.Charged{ChargedPart: api.ChargedPart{Limit: "exact"}, Applied: new(false)})
	case accepted:
		w.WriteHeader(http.StatusAccepted)
		json.NewEncoder(w).Encode(object{"id": strings.TrimPrefix(r.URL.Path, "/v1/settle/"), "known": false})
	case website:
		io.WriteString(w, "<html>Welcome</html>")
	case noQuorum:
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Retry-After", "1")
		w.Header().Set(api.HeaderReason, string(api.ReasonUndecided))
		w.WriteHeader(http.StatusTooManyRequests)
		json.NewEncoder(w).Encode(api.Take{Limit: "two", Key: "k", Cost: 1, Capacity: 2, RetryAfterMS: 1000, Reason: api.ReasonUndecided})
	default:
		p.forward(w, r, string(sent), f)
	}
}

// fail responds with a node's error.
func (p *proxy) fail(w http.ResponseWriter, code api.Code, problem api.Problem) {
	problem.Code = code
	if p.rewords {
		problem = reword(problem)
	}
	problem.Write(w)
}

func (p *proxy) forward(w http.ResponseWriter, r *http.Request, sent string, f fault) {
	out, err := http.NewRequestWithContext(r.Context(), r.Method, "http://"+p.node+r.RequestURI, strings.NewReader(sent))
	if err != nil {
		panic(err)
	}
	out.Header = r.Header
	shiftVoteTime(out.Header, p.clockAhead)
	if f == stalled {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.kept = append(p.kept, out.WithContext(context.WithoutCancel(r.Context())))
		panic(http.ErrAbortHandler)
	}
	resp, err := upstream.RoundTrip(out)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	switch {
	case err != nil, f == drop, f == lost && resp.StatusCode != http.StatusPreconditionRequired:
		panic(http.ErrAbortHandler)
	case f == late:
		<-r.Context().Done()
		return
	case f == slow && resp.StatusCode == http.StatusOK:
		time.Sleep(1500 * time.Millisecond)
	case f == deposed && resp.StatusCode == http.StatusOK:
		w.WriteHeader(http.StatusTooManyRequests)
		io.WriteString(w, `{"allowed":false,"limit":"exact","reason":"undecided","retry_after_ms":1000,"again":false}`)
		return
	case f == muddled:
		p.fail(w, api.CodeOther, api.Problem{Status: 503, Detail: "the coordinator did not confirm this request"})
		return
	case f == gateway:
		http.Error(w, "<html>Bad Gateway</html>", http.StatusBadGateway)
		return
	case p.rewords && resp.Header.Get("Content-Type") == "application/problem+json":
		var problem api.Problem
		json.Unmarshal(body, &problem)
		body, _ = json.Marshal(reword(problem))
		resp.Header.Del("Content-Length")
	}
	shiftVoteTime(resp.Header, -p.clockAhead)
	maps.Copy(w.Header(), resp.Header)
	w.WriteHeader(resp.StatusCode)
	w.Write(body)
}
