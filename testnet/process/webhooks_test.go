package process_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
)

const (
	webhookSecret = "whsec_c2lnbmluZyBrZXkgb2YgMjQgYnl0ZXMu"
	webhookLimits = "version: 1\nlimits: [{name: quota, capacity: 100, window: lifetime, warn_at: 80%}]\n"
	hang          = 0 // a value of webhookReceiver.status that makes requests hang
)

var webhookEnv = []string{"EDGE_WEBHOOK_SECRET=" + webhookSecret, "NO_PROXY=*"}

// webhookReceiver verifies each request with the official library.
type webhookReceiver struct {
	section string // the webhook section for a config file
	status  atomic.Int64
	hanging atomic.Int64

	mu       sync.Mutex
	ids      map[string]string // the webhook ID for each bucket key, from all requests, whether accepted or not
	accepted map[string]int    // the number of accepted requests for each bucket key
	last     time.Time         // when a key was last accepted for the first time
}

func startReceiver(t *testing.T, host string) *webhookReceiver {
	verifier, err := standardwebhooks.NewWebhook(webhookSecret)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", host+":0")
	if err != nil {
		t.Fatal(err)
	}
	r := &webhookReceiver{ids: map[string]string{}, accepted: map[string]int{}}
	r.status.Store(http.StatusOK)
	handle := func(w http.ResponseWriter, request *http.Request) {
		var event struct {
			Type string
			Data struct{ Key string }
		}
		body, err := io.ReadAll(request.Body)
		if err != nil {
			return // the node was killed
		}
		if err := verifier.Verify(body, request.Header); err != nil || json.Unmarshal(body, &event) != nil {
			t.Errorf("%s: %v", body, err)
		}
		status := int(r.status.Load())
		if event.Type != "webhook.test" && !r.record(event.Data.Key, request.Header.Get("Webhook-Id"), status == http.StatusOK) {
			t.Errorf("%s has two IDs", event.Data.Key)
		}
		if status == hang {
			r.hanging.Add(1)
			<-request.Context().Done()
			r.hanging.Add(-1)
			return
		}
		w.WriteHeader(status)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(handle)}}
	server.Start()
	t.Cleanup(server.Close)
	r.section = fmt.Sprintf("webhook: {url: %q, secret_env: EDGE_WEBHOOK_SECRET}\n", server.URL)
	return r
}

func (r *webhookReceiver) record(key, id string, accepted bool) (sameID bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	sameID = r.ids[key] == "" || r.ids[key] == id
	r.ids[key] = id
	if accepted {
		r.accepted[key]++
		if r.accepted[key] == 1 {
			r.last = time.Now()
		}
	}
	return sameID
}

// count returns how many keys with a prefix have an event, and how many events they have.
func (r *webhookReceiver) count(prefix string) (keys, events int, last time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, n := range r.accepted {
		if strings.HasPrefix(key, prefix) {
			keys, events = keys+1, events+n
		}
	}
	return keys, events, r.last
}

// await waits until want keys with a prefix have an event.
func (r *webhookReceiver) await(n *process.Node, prefix string, want int) {
	n.Eventually(soon, fmt.Sprint("delivers ", want, " events for ", prefix), func() bool {
		keys, _, _ := r.count(prefix)
		return keys == want
	})
}

func TestAReloadEnablesTheWebhookThatWasTested(t *testing.T) {
	t.Parallel()
	r := startReceiver(t, "127.0.0.1")
	n := process.Start(t, process.Options{Config: webhookLimits, Env: webhookEnv})
	n.Post("/v1/take/quota/acme?cost=81")
	file := filepath.Join(n.Dir, "config.yaml")
	test := func(wantOK bool, want string) {
		t.Helper()
		command := exec.CommandContext(t.Context(), n.Binary, "webhook", "test", file)
		command.Env = webhookEnv
		if out, err := command.CombinedOutput(); (err == nil) != wantOK || !strings.Contains(string(out), want) {
			t.Errorf("webhook test: %v: %s; want %q", err, out, want)
		}
	}
	test(false, "no webhook section")
	if err := os.WriteFile(file, []byte(webhookLimits+r.section), 0o600); err != nil {
		t.Fatal(err)
	}
	test(true, "accepted the test event")
	r.await(n, "acme", 1)
	r.status.Store(http.StatusUnauthorized)
	test(false, "status 401")
	if log := n.Logs(); strings.Contains(log, "restart to apply") || strings.Contains(log, webhookSecret[6:]) {
		t.Errorf("the log asks for a restart, or has the secret:\n%s", log)
	}
}

func TestWebhooksArriveThroughFaults(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it takes two and a half minutes; set OPENCLAW_LONG=1")
	}
	const customers = 1000
	network := process.NewNetwork(t, 3)
	r := startReceiver(t, network.Host())
	var nodes []*process.Node
	for i := range 3 {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Machine: network.Machine(i), Env: webhookEnv,
			Config: webhookLimits + r.section + "api: {require_token: false}\ngossip: {keys: [" + process.GossipKey + "]}\n"}
		if i > 0 {
			o.Join = []string{nodes[0].Gossip}
		}
		nodes = append(nodes, process.Start(t, o))
	}
	whole(nodes)
	// Each customer passes the threshold only in the sum of two nodes.
	cross := func(prefix string, from, to int, a, b *process.Node) {
		for i := from; i < to; i++ {
			for _, n := range []*process.Node{a, b} {
				if status := n.Post(fmt.Sprintf("/v1/charge/quota/%s%d?cost=41", prefix, i)); status != http.StatusOK {
					t.Fatalf("%s: charge: %d", n.Node, status)
				}
			}
		}
		time.Sleep(2 * lastExchange)
	}

	began := time.Now()
	cross("calm", 0, customers, nodes[0], nodes[1])
	r.await(nodes[0], "calm", customers)
	time.Sleep(15 * time.Second)
	_, events, last := r.count("calm")
	t.Logf("without faults: %d events, the last %v after the first charge", events, last.Sub(began))
	if events != customers {
		t.Errorf("want %d events", customers)
	}

	cross("fault", 0, 300, nodes[0], nodes[2])
	nodes[0].Eventually(soon, "starts to deliver", func() bool { keys, _, _ := r.count("fault"); return keys > 50 })
	nodes[2].Kill() // in the middle of its deliveries
	r.status.Store(http.StatusInternalServerError)
	recovery := time.Now().Add(time.Minute)
	cross("fault", 300, 500, nodes[0], nodes[1])
	nodes[2].Wipe()
	nodes[2].Restart()
	whole(nodes)
	cross("fault", 500, 700, nodes[1], nodes[2])
	network.Cut(0, 1)
	network.Cut(2, 1)
	cross("fault", 700, 850, nodes[0], nodes[1])
	cross("fault", 850, customers, nodes[0], nodes[2])
	nodes[0].Kill()
	nodes[0].Restart()
	time.Sleep(time.Until(recovery))
	r.status.Store(http.StatusOK)
	recovery = time.Now()
	time.Sleep(25 * time.Second) // let both sides of the partition deliver their events
	network.Heal()
	r.await(nodes[0], "fault", customers)
	time.Sleep(10 * time.Second)
	_, events, last = r.count("fault")
	_, calm, _ := r.count("calm")
	t.Logf("with faults: %d events and %d repeats, the last %v after the receiver recovered; the partition healed after 25s; %d repeats of earlier events",
		customers, events-customers, last.Sub(recovery), calm-customers)
}

// The test alternates between a node whose webhook requests hang and one without a webhook, so that
// other load on the machine affects both alike.
func TestTakesGoOnWhileWebhooksHang(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it reports latencies; set OPENCLAW_LONG=1")
	}
	r := startReceiver(t, "127.0.0.1")
	r.status.Store(hang)
	hung := process.Start(t, process.Options{Node: "hung", Config: webhookLimits + r.section, Env: webhookEnv})
	nodes := []*process.Node{hung, process.Start(t, process.Options{Node: "without", Config: webhookLimits})}
	for i := range 2000 {
		nodes[i%2].Post(fmt.Sprintf("/v1/charge/quota/%d?cost=81", i/2))
	}
	hung.Eventually(soon, "hangs in requests", func() bool { return r.hanging.Load() >= 16 })
	var took [2][]time.Duration
	for i := 0; i < 20000 && r.hanging.Load() > 0; i++ {
		began := time.Now()
		if taken, _ := nodes[i%2].Take("quota", fmt.Sprint(i/2%1000)); !taken.Allowed {
			t.Fatalf("%s: take %d failed", nodes[i%2].Node, i)
		}
		took[i%2] = append(took[i%2], time.Since(began))
	}
	for i, all := range took {
		slices.Sort(all)
		if len(all) > 0 {
			t.Logf("%s: %d takes, p50 %v, p99 %v, max %v", nodes[i].Node, len(all), all[len(all)/2], all[len(all)*99/100], all[len(all)-1])
		}
	}
}
