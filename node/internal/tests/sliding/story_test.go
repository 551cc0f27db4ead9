package sliding

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const limits = `
limits:
  - {name: api, key: user, capacity: 10, window: minute, sliding: true, strict: %[1]v}
  - {name: login, key: user, capacity: 2, window: 10s, sliding: true, lockout: 1m, strict: %[1]v}
  - {name: once, key: user, capacity: 1, window: lifetime, strict: %[1]v}
groups: {both: [api, once]}
plans: {pro: {api: 20}, small: {api: 4}}
`

// margin is the tolerance for times. It is longer than a few ticks of the refill clock, and shorter
// than the resolution of the sliding window named api, which is a 32nd of a minute.
const margin = 300 * time.Millisecond

// story is a cluster whose requests go to each node in turn.
type story struct {
	*testing.T
	net    *memnet.Network
	nodes  []*harness.Operator
	strict bool
	turn   int
	began  time.Time
}

// everywhere plays a story on one node, on three, and on three with strict limits.
func everywhere(t *testing.T, play func(s *story)) {
	for name, c := range map[string]struct {
		nodes  int
		strict bool
	}{"one node": {1, false}, "three nodes": {3, false}, "strict": {3, true}} {
		t.Run(name, func(t *testing.T) { playOn(t, c.nodes, c.strict, play) })
	}
}

func playOn(t *testing.T, nodes int, strict bool, play func(s *story)) {
	harness.Story(t, nodes, fmt.Sprintf(limits, strict), func(net *memnet.Network, all []*harness.Operator) {
		play(&story{T: all[0].T, net: net, nodes: all, strict: strict, began: time.Now()})
	})
}

// at waits until a time after the start of the story.
func (s *story) at(d time.Duration) { time.Sleep(time.Until(s.began.Add(d))) }

// next returns the next node, once gossip has brought it the last request.
func (s *story) next() *harness.Operator {
	if len(s.nodes) > 1 {
		time.Sleep(margin / 2)
	}
	s.turn++
	return s.nodes[s.turn%len(s.nodes)]
}

func (s *story) want(request, pattern string) string {
	s.Helper()
	return s.next().Want(request, pattern)
}

func (s *story) take(cost int) {
	s.Helper()
	s.want(fmt.Sprint("POST /v1/take/api/k?cost=", cost), "^200 ")
}

// used checks the usage at a time, on all nodes.
func (s *story) used(at time.Duration, tokens int) {
	s.Helper()
	s.at(at)
	for _, o := range s.nodes {
		o.Want("GET /v1/buckets/api/k", fmt.Sprintf(`"used":%d,`, tokens))
	}
}

func (s *story) reserve(cost int, ttl string) (id string) {
	s.Helper()
	response := s.want(fmt.Sprintf("POST /v1/reserve/api/k?cost=%d&ttl=%s", cost, ttl), "^200 ")
	_, id, _ = strings.Cut(response, `{"id":"`)
	id, _, _ = strings.Cut(id, `"`)
	return id
}

// post sends a request from the node's own machine, with one header.
func post(server http.Handler, target, header, value string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest("POST", "http://localhost"+target, nil), httptest.NewRecorder()
	r.RemoteAddr = "127.0.0.1:1"
	r.Header.Set(header, value)
	server.ServeHTTP(w, r)
	return w
}

// refund undoes the take that was made at takenAt. The request identifies that take by its age.
func (s *story) refund(cost int, takenAt time.Duration) {
	s.Helper()
	server := s.next().Server()
	age := time.Since(s.began) - takenAt
	if w := post(server, fmt.Sprint("/v1/refund/api/k?cost=", cost), api.HeaderAge, fmt.Sprint(age.Milliseconds())); w.Code != http.StatusNoContent {
		s.Fatalf("refund: %d %s", w.Code, w.Body)
	}
}

// wait waits for a turn, and returns its time.
func (s *story) wait(server http.Handler, cost int) time.Duration {
	if w := post(server, fmt.Sprint("/v1/wait/take/api/k?cost=", cost), "X-RateLimit-Wait", "3m"); w.Code != http.StatusOK {
		s.Errorf("wait: %d %s", w.Code, w.Body)
	}
	return time.Since(s.began)
}

// denied returns the wait of a take that must be denied.
func (s *story) denied(cost int) time.Duration {
	s.Helper()
	_, body, _ := strings.Cut(s.want(fmt.Sprint("POST /v1/take/api/k?cost=", cost), "^429 "), "{")
	var denial struct {
		MS int64 `json:"retry_after_ms"`
	}
	if err := json.Unmarshal([]byte("{"+body), &denial); err != nil {
		s.Fatal(err)
	}
	return time.Duration(denial.MS) * time.Millisecond
}

// freeAt checks that the Retry-After of a take ends shortly after a time.
func (s *story) freeAt(cost int, want time.Duration) {
	s.Helper()
	if got := s.denied(cost) + time.Since(s.began); got < want || got > want+margin {
		s.Errorf("a take of %d may retry at %v, want %v", cost, got, want)
	}
}
