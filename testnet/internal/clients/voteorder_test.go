package clients

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	nodeconfig "github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// Each driver changes a few votes quickly, on nodes that have not yet heard of the previous one.
// Some requests stall, and reach their node at any later time.
func TestTheLastVoteOfAClientCounts(t *testing.T) {
	tier.Integration(t)
	clocks := []time.Duration{0, 20 * time.Second, -20 * time.Second, 5 * time.Hour, -5 * time.Hour}
	seeds.Run(t, len(clocks), func(t *testing.T, seed uint64) {
		nodes := startWithSkew(t, rand.New(rand.NewPCG(seed, 0)))
		eachDriver(t, func(t *testing.T, command []string) {
			v := voter{startDriver(t, command, nodes), t}
			defer v.stop(t)
			v.clockAhead = clocks[seed%uint64(len(clocks))]
			v.changeVotes(rand.New(rand.NewPCG(seed, 1)), nodes)
		})
	})
}

// startWithSkew starts three nodes in this process, whose clocks differ by seconds.
func startWithSkew(t *testing.T, random *rand.Rand) (nodes []*process.Node) {
	var join []string
	for i := range 3 {
		c, _, err := nodeconfig.Parse("edge.yaml", []byte("version: 1\nlimits: [{name: per-user, capacity: 100000, refill_rate: 1}]"))
		if err != nil {
			t.Fatal(err)
		}
		c = nodetest.Local(c, t.TempDir())
		c.File, c.Node, c.Join = "", fmt.Sprint("edge-", i+1), join
		c.Voters = i + 1 // so that each is ready before the next starts
		c.WallAhead = time.Duration(random.IntN(8000)-4000) * time.Millisecond
		_, at, _ := nodetest.Start(t, c, node.New)
		join = append(join, at.Gossip)
		nodes = append(nodes, &process.Node{Addresses: process.Addresses{HTTP: at.HTTP}})
	}
	return nodes
}

// callNode sends a request past the proxies, and returns the response's body.
func callNode(t *testing.T, r *http.Request) string {
	resp, err := upstream.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

func ratingRequest(n *process.Node, method, subject, body string) *http.Request {
	r, _ := http.NewRequest(method, "http://"+n.HTTP+"/v1/ratings/"+subject, strings.NewReader(body))
	return r
}

// awaitVote waits until a subject's only vote is the same on all nodes.
func (v voter) awaitVote(nodes []*process.Node, subject string, vote int) {
	want := fmt.Sprintf(`"up":%d,"down":%d,`, max(vote, 0), max(-vote, 0))
	for i, n := range nodes {
		var got string
		if !eventually(func() bool {
			got = callNode(v.t, ratingRequest(n, http.MethodGet, subject, ""))
			return strings.Contains(got, want)
		}) {
			v.t.Fatalf("the last vote was %d, but node %d has %s", vote, i+1, got)
		}
	}
}

func (v voter) changeVotes(random *rand.Rand, nodes []*process.Node) {
	subjects := make([]string, 8)
	last := map[string]int{}
	for i := range subjects {
		subjects[i] = newKey()
	}
	var late []*http.Request
	for step := range 60 {
		if step == 30 { // another backend, whose clock is ahead, has cast a vote that all nodes have
			r := ratingRequest(nodes[0], http.MethodPost, newKey(), `{"vote":1,"rater":"ann"}`)
			r.Header.Set(api.HeaderVoteTime, strconv.FormatInt(time.Now().Add(45*time.Second).UnixMicro(), 10))
			callNode(v.t, r)
			subject := strings.TrimPrefix(r.URL.Path, "/v1/ratings/")
			v.awaitVote(nodes, subject, 1)
			v.reconnect()
			v.call("vote", object{"subject": subject, "vote": -1, "rater": "ann"}, object{"changed": true, "rating": object{"vote": -1.0}})
			subjects, last[subject] = append(subjects, subject), -1
		}
		faults := make([]fault, random.IntN(len(nodes)))
		for i := range faults {
			faults[i] = []fault{refuse, drop, stalled, stalled}[random.IntN(4)]
		}
		v.reconnect(faults...)
		subject, vote := subjects[(step/3+random.IntN(2))%len(subjects)], random.IntN(3)-1
		v.call("vote", object{"subject": subject, "vote": vote, "rater": "ann"}, object{"allowed": true, "rating": object{"vote": float64(vote)}})
		last[subject] = vote
		for _, p := range v.proxies {
			late = append(late, p.takeStalled()...)
		}
		if len(late) > 0 && random.IntN(3) == 0 {
			i := random.IntN(len(late))
			callNode(v.t, late[i])
			late = slices.Delete(late, i, i+1)
		}
	}
	for _, r := range slices.Backward(late) {
		callNode(v.t, r)
	}
	for _, n := range nodes { // what a node has sent before these votes has arrived with them
		marker := newKey()
		callNode(v.t, ratingRequest(n, http.MethodPost, marker, `{"vote":1,"rater":"bob"}`))
		v.awaitVote(nodes, marker, 1)
	}
	for subject, vote := range last {
		v.awaitVote(nodes, subject, vote)
	}
}

// shiftVoteTime moves the time in a header, as if the client's clock were off.
func shiftVoteTime(h http.Header, by time.Duration) {
	if micros, err := strconv.ParseInt(h.Get(api.HeaderVoteTime), 10, 64); err == nil {
		h.Set(api.HeaderVoteTime, strconv.FormatInt(micros+by.Microseconds(), 10))
	}
}
