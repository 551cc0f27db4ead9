package clients

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/edge/testnet/process"
)

func ratingsConfig(capacity int) string {
	return fmt.Sprintf(`
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
gossip: {keys: [%s]}
keys: {user: {header: X-User}}
limits: [{name: votes, key: user, capacity: %d, window: lifetime}]
ratings: {limit: votes}
`, process.GossipKey, capacity)
}

// voter is a driver whose client fails open.
type voter struct {
	*driver
	t *testing.T
}

func eachVoter(t *testing.T, name string, nodes []*process.Node, test func(v voter)) {
	t.Run(name, func(t *testing.T) {
		eachDriver(t, func(t *testing.T, command []string) {
			v := voter{startDriver(t, command, nodes), t}
			defer v.stop(t)
			v.reconnect()
			test(v)
		})
	})
}

// reconnect creates a client that knows of no failures, and gives its first proxies these faults.
func (v voter) reconnect(faults ...fault) {
	v.connect(v.t, nil)
	for i, f := range faults {
		v.proxies[i].inject(v.t, f)
	}
}

func (v voter) call(op string, line, want object) object {
	v.t.Helper()
	line["op"] = op
	v.send(v.t, line)
	got := v.receive(v.t)
	expect(v.t, fmt.Sprint(line), got, want)
	return got
}

// column returns one field of each rating in a reply.
func column(reply object, field string) (values []any) {
	for _, rating := range reply["ratings"].([]any) {
		values = append(values, rating.(object)[field])
	}
	return values
}

func (v voter) equal(what string, got, want any) {
	v.t.Helper()
	if !reflect.DeepEqual(got, want) {
		v.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// tally is the test's own count.
type tally struct {
	mu    sync.Mutex
	votes map[string]map[string]float64 // by rater and subject
}

func (c *tally) record(rater, subject string, vote int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.votes[rater] == nil {
		c.votes[rater] = map[string]float64{}
	}
	c.votes[rater][subject] = float64(vote)
}

func (c *tally) totals(subject string) object {
	count := map[float64]float64{}
	for _, votes := range c.votes {
		count[votes[subject]]++
	}
	return object{"subject": subject, "up": count[1], "down": count[-1], "votes": count[1] + count[-1], "score": count[1] - count[-1]}
}

func TestVotesCountOnceAcrossAPartition(t *testing.T) {
	network := process.NewNetwork(t, 3)
	var nodes []*process.Node
	var gossip []string
	for i := range 3 {
		n := process.Start(t, process.Options{Node: fmt.Sprint("edge-", i+1), Machine: network.Machine(i), Join: gossip,
			Config: ratingsConfig(1000), Env: []string{"OPENCLAW_API_TOKEN=" + token}})
		nodes = append(nodes, n)
		gossip = append(gossip, n.Gossip)
	}
	subjects := []string{"latte", "a/b", ".", "..", "a/../b", "%2F ?#+&\"\n", "café ☕😀"}
	count := tally{votes: map[string]map[string]float64{}}
	agrees := func(n *process.Node) bool {
		return !slices.ContainsFunc(subjects, func(subject string) bool {
			var got object
			return !n.Get("/v1/ratings/"+url.PathEscape(subject), &got) || !matches(got, count.totals(subject))
		})
	}

	network.Cut(0, 1)
	network.Cut(0, 2)
	eachVoter(t, "vote", nodes, func(v voter) {
		random := rand.New(rand.NewPCG(1, 2))
		for round, faults := range [][]fault{{}, {refuse}, {drop}, {gateway, drop}, {refuse, drop}} {
			for i := range 14 {
				rater := fmt.Sprint(v.t.Name(), "/Zoë/", round)
				if round == 1 && i < 3 { // changes a vote of the first round, across the partition
					rater = fmt.Sprint(v.t.Name(), "/Zoë/", 0)
				}
				subject := subjects[i%len(subjects)]
				vote := random.IntN(3) - 1
				v.reconnect(faults...)
				v.call("vote", object{"subject": subject, "vote": vote, "rater": rater}, object{"allowed": true})
				count.record(rater, subject, vote)
			}
		}
	})
	if slices.ContainsFunc(nodes, agrees) {
		t.Fatal("a node has all votes during the partition")
	}
	network.Heal()
	for _, n := range nodes {
		n.Eventually(2*patience, "has the test's totals", func() bool { return agrees(n) })
	}
	eachVoter(t, "read", nodes, func(v voter) {
		for rater, votes := range count.votes {
			ratings := v.call("ratings", object{"subjects": subjects, "rater": rater}, nil)["ratings"].([]any)
			for i, subject := range subjects {
				want := count.totals(subject)
				want["vote"] = votes[subject]
				expect(v.t, rater, ratings[i].(object), want)
			}
		}
	})
}

// All proxies lead to one node, so that totals and buckets are exact at once.
func TestRatings(t *testing.T) {
	n := process.Start(t, process.Options{Config: ratingsConfig(2), Env: []string{"OPENCLAW_API_TOKEN=" + token}})
	subjects := rankLongSubjects(t, n)
	eachVoter(t, "clients", []*process.Node{n, n}, func(v voter) {
		v.checkRetries()
		v.checkDenials(n)
		v.checkReads(subjects)
	})
}

func newAddress() string { return fmt.Sprintf("2001:db8:%x::1", keys.Add(1)) }

func (v voter) checkRetries() {
	counted := object{"allowed": true, "rating": object{"up": 1.0, "vote": 1.0}}
	unknown := object{"error": "unknown"}
	for _, c := range []struct {
		faults      []fault
		voter, want object
		requests    int
		up          float64
	}{
		{[]fault{drop}, object{}, unknown, 1, 1},
		{[]fault{gateway}, object{"rater": ""}, unknown, 1, 1},
		{[]fault{refuse}, object{}, counted, 1, 1},
		{[]fault{starting}, object{}, counted, 2, 1},
		{[]fault{drop}, object{"idempotency_key": "k"}, counted, 2, 1},
		{[]fault{website}, object{"rater": newKey()}, counted, 2, 1},
		{[]fault{drop, refuse}, object{"rater": newKey()}, unknown, 2, 1},
		{[]fault{drop, exhausted}, object{"rater": newKey()}, unknown, 2, 1},
		{[]fault{refuse, refuse}, object{"rater": newKey()}, object{"error": "unavailable"}, 0, 0},
		{[]fault{noRoom}, object{"rater": newKey()}, object{"error": "invalid"}, 1, 0},
	} {
		subject := newKey()
		c.voter["subject"], c.voter["vote"], c.voter["client_address"] = subject, 1, newAddress()
		v.reconnect(c.faults...)
		v.call("vote", c.voter, c.want)
		v.equal(fmt.Sprint("requests with ", c.faults), v.proxies[0].count("ratings")+v.proxies[1].count("ratings"), c.requests)
		v.reconnect()
		v.equal(fmt.Sprint("votes with ", c.faults), column(v.call("ratings", object{"subjects": []string{subject}}, nil), "up"), []any{c.up})
	}

	// A node can withdraw an anonymous vote only by its key, so this shows that the client
	// generates none.
	v.call("vote", object{"subject": "latte", "vote": 0, "client_address": newAddress()}, object{"error": "invalid"})
}

func (v voter) checkDenials(n *process.Node) {
	anonymous := object{"subject": newKey(), "vote": -1, "client_address": newAddress()}
	for _, down := range []float64{1, 2} {
		v.call("vote", anonymous, object{"allowed": true, "changed": true, "rating": object{"down": down}})
	}
	v.call("vote", anonymous, object{"allowed": false, "reason": "rate_limited", "changed": false})

	user := object{"user": newKey()}
	for _, allowed := range []bool{true, true, false} {
		v.call("vote", object{"subject": newKey(), "vote": 1, "rater": newKey(), "keys": user}, object{"allowed": allowed})
	}

	rater := newKey()
	named := object{"subject": newKey(), "vote": 1, "rater": rater}
	v.call("vote", named, object{"allowed": true, "changed": true})
	v.call("vote", named, object{"allowed": true, "changed": false})
	block(v.t, n, rater)
	v.call("vote", named, object{"allowed": false, "reason": "blocked"})
	v.call("vote", object{"subject": "", "vote": 1}, object{"error": "invalid"})

	// Trouble with ratings must not take a node away from the limits.
	v.reconnect(noRoom+" ratings", refuse)
	v.call("vote", named, object{"error": "invalid"})
	v.proxies[0].inject(v.t, noRoute+" ranking")
	v.call("ranking", object{}, object{"error": "invalid"})
	v.call("take", object{"limit": "votes", "key": newKey()}, object{"allowed": true, "degraded": false})
}

// rankLongSubjects creates a full page of subjects that JSON expands sixfold, and one more that
// ranks last.
func rankLongSubjects(t *testing.T, n *process.Node) (subjects []any) {
	for i := range 1001 {
		subject := fmt.Sprintf("é &%04d%s", i, strings.Repeat("\x01", 247))
		body := fmt.Sprintf(`{"vote":%d,"rater":"r%d"}`, 1-i/1000*2, i)
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.HTTP+"/v1/ratings/"+url.PathEscape(subject), strings.NewReader(body))
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := upstream.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		subjects = append(subjects, subject)
	}
	return subjects
}

func (v voter) checkReads(subjects []any) {
	v.reconnect(refuse)
	first := v.call("ranking", object{"prefix": "é &", "top": 1000}, nil)
	last := v.call("ranking", object{"prefix": "é &", "after": first["next"]}, object{"next": nil})
	v.equal("the pages", append(column(first, "subject"), column(last, "subject")...), subjects)
	v.equal("the worst", column(v.call("ranking", object{"prefix": "é &", "order": "worst", "top": 1}, nil), "subject"), subjects[1000:])
	v.equal("the disliked", column(v.call("ranking", object{"prefix": "é &", "order": "disliked", "top": 2}, nil), "subject"), []any{subjects[1000], subjects[0]})
	v.call("ranking", object{"order": "newest"}, object{"error": "invalid"})

	v.equal("100 subjects", column(v.call("ratings", object{"subjects": subjects[:100]}, nil), "subject"), subjects[:100])
	v.equal("no subjects", len(column(v.call("ratings", object{"subjects": subjects[:0]}, nil), "subject")), 0)
	v.call("ratings", object{"subjects": subjects[:101]}, object{"error": "invalid"})
}

func TestAStrictVotingLimitAsksOnceForALongerTimeout(t *testing.T) {
	config := strings.Replace(ratingsConfig(1000), "window:", "strict: true, window:", 1)
	n := process.Start(t, process.Options{Config: config, Env: []string{"OPENCLAW_API_TOKEN=" + token}})
	eachVoter(t, "clients", []*process.Node{n}, func(v voter) {
		v.connect(v.t, object{"timeout_ms": nil})
		vote := func() bool {
			return v.call("vote", object{"subject": newKey(), "vote": 1, "rater": "ann"}, nil)["allowed"] == true
		}
		n.Eventually(patience, "responds within the default timeout", vote)
		if v.proxies[0].count("ratings") < 2 {
			v.t.Error("the first vote was not repeated with a longer timeout")
		}
		v.proxies[0].resetCounts()
		v.equal("a vote on another subject", vote(), true)
		v.equal("its requests", v.proxies[0].count("ratings"), 1)
	})
}
