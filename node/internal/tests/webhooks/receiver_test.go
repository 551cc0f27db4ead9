package webhooks

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// receiver is the webhook receiver of a test. All nodes use it as their HTTP transport.
type receiver struct {
	t *testing.T

	mu       sync.Mutex
	status   func(event string) int // returns the status for an event, or 0 to hang; nil: always 200
	requests int
	accepted []string          // since the last call of take
	ids      map[string]string // the first event with each ID
	bodies   []string

	header  http.Header   // of all responses; set before the first event
	latency time.Duration // delays each response; set before the first event
}

// RoundTrip records an event as "warning acme 81/100 0.8", with " again" if its ID is not new.
func (r *receiver) RoundTrip(request *http.Request) (*http.Response, error) {
	var p struct {
		Type string
		Data struct {
			Key             string
			Used, Threshold float64
			Capacity        any
		}
	}
	body, err := io.ReadAll(request.Body)
	if err != nil || json.Unmarshal(body, &p) != nil {
		r.t.Errorf("body %s: %v", body, err)
	}
	event := fmt.Sprintf("%s %s %v/%v %v", strings.TrimPrefix(p.Type, "quota."), p.Data.Key, p.Data.Used, p.Data.Capacity, p.Data.Threshold)
	status := r.record(request.Header.Get("Webhook-Id"), strings.TrimSuffix(event, " 0"), string(body))
	if status == 0 {
		<-request.Context().Done()
		return nil, request.Context().Err()
	}
	time.Sleep(r.latency)
	return &http.Response{StatusCode: status, Header: r.header, Body: http.NoBody}, nil
}

func (r *receiver) record(id, event, body string) (status int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests++
	if r.status != nil && r.status(event) != http.StatusOK {
		return r.status(event)
	}
	if r.ids[id] != "" {
		event += " again"
	}
	r.ids[id], r.accepted, r.bodies = event, append(r.accepted, event), append(r.bodies, body)
	return http.StatusOK
}

func (r *receiver) respond(status func(event string) int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.status = status
}

// take waits, and returns the events and the number of requests since the last call.
func (r *receiver) take(wait time.Duration) (events []string, requests int) {
	time.Sleep(wait)
	r.mu.Lock()
	defer r.mu.Unlock()
	events, requests, r.accepted, r.requests = r.accepted, r.requests, nil, 0
	return events, requests
}

// expect waits for two rounds, and compares the events. Those of one key must be in order.
func (r *receiver) expect(when string, want ...string) {
	r.t.Helper()
	got, _ := r.take(15 * time.Second)
	byKey := func(a, b string) int { return strings.Compare(strings.Fields(a)[1], strings.Fields(b)[1]) }
	slices.SortStableFunc(got, byKey)
	slices.SortStableFunc(want, byKey)
	if !slices.Equal(got, want) {
		r.t.Errorf("%s:\ngot  %q\nwant %q", when, got, want)
	}
}

// world is a cluster whose nodes send to one receiver.
type world struct {
	*receiver
	net      *memnet.Network
	nodes    []*harness.Operator
	machines []*harness.Machine
}

// play runs a test on a cluster. It begins at midnight on the first of a month, unless set changes
// WallAhead.
func play(t *testing.T, count int, yaml string, set func(*config.Config), story func(w *world)) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		w := &world{receiver: &receiver{t: t, ids: map[string]string{}}, net: net}
		w.machines = harness.StartCluster(t, net, count, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, yaml))
			c.Webhook, c.WebhookTransport = &config.Webhook{URL: "https://billing.example/hunter2", Keys: []config.Secret{"hunter2"}}, w.receiver
			c.Persist.SnapshotEvery, c.RoundRegion, c.Tick = 10000*time.Hour, 200*time.Millisecond, 200*time.Millisecond
			if set != nil {
				set(c)
			}
		})
		defer harness.StopAll(w.machines...)
		for _, m := range w.machines {
			w.nodes = append(w.nodes, harness.NewOperator(m))
		}
		time.Sleep(5 * time.Second)
		story(w)
	})
}

// reserve returns the ID of a new reservation.
func reserve(n *harness.Operator, bucket string, cost int, ttl string) string {
	n.T.Helper()
	var r struct{ ID string }
	if err := json.Unmarshal([]byte(n.Do(fmt.Sprintf("POST /v1/reserve/%s?cost=%d&ttl=%s", bucket, cost, ttl), "")), &r); err != nil {
		n.T.Fatal(err)
	}
	return r.ID
}

// warnMany takes 81 tokens for each of some keys, and returns their warnings.
func warnMany(n *harness.Operator, prefix string, count int) (events []string) {
	for i := range count {
		key := fmt.Sprint(prefix, i)
		n.MustTake("quota", key, 81)
		events = append(events, "warning "+key+" 81/100 0.8")
	}
	return events
}
