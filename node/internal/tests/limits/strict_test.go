package limits

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const strictLimits = `
limits:
  - {name: login, key: user, capacity: 5, refill_rate: 5/h, strict: true}
  - {name: offer, key: user, capacity: 1, window: lifetime, strict: true}
  - {name: pool, key: user, capacity: 4, in_flight: true, strict: true}
  - {name: tokens, key: user, capacity: 1000, window: day, counts: tokens, strict: true}
  - {name: locked, key: user, capacity: 1, refill_rate: 1, lockout: 10m, strict: true}
  - {name: plain, key: user, capacity: 100, window: day}
groups: {both: [login, plain], llm: [pool, tokens]}
plans: {pro: {login: 8}}
`

// strictStory runs nodes that are 80 ms apart.
func strictStory(t *testing.T, count int, play func(net *memnet.Network, nodes []*harness.Operator)) {
	harness.Story(t, count, strictLimits, func(net *memnet.Network, nodes []*harness.Operator) {
		net.Default(memnet.Link{Delay: 40 * time.Millisecond})
		time.Sleep(3 * time.Second)
		for _, o := range nodes {
			o.OK("GET /healthz") // creates the operator's server, which is not safe to do concurrently
		}
		play(net, nodes)
	})
}

// burst sends the same request 60 times at once, spread over the nodes, and returns how many were
// allowed.
func burst(nodes []*harness.Operator, request string) int {
	var allowed atomic.Int64
	var all sync.WaitGroup
	for i := range 60 {
		all.Go(func() {
			if strings.HasPrefix(nodes[i%len(nodes)].Send(request), "200") {
				allowed.Add(1)
			}
		})
	}
	all.Wait()
	return int(allowed.Load())
}

// byRole returns the coordinator and the other nodes.
func byRole(t *testing.T, nodes []*harness.Operator) (coordinator *harness.Operator, others []*harness.Operator) {
	t.Helper()
	i := slices.IndexFunc(nodes, func(o *harness.Operator) bool { return o.Node.Strict().Coordinates() })
	if i < 0 {
		t.Fatal("there is no coordinator")
	}
	return nodes[i], slices.Delete(slices.Clone(nodes), i, i+1)
}

func TestABurstDoesNotExceedAStrictLimit(t *testing.T) {
	seeds.SkipSlow(t)
	for _, count := range []int{1, 2, 3, 5} {
		strictStory(t, count, func(_ *memnet.Network, nodes []*harness.Operator) {
			nodes[0].OK("PUT /-/plans/user=pro?plan=pro")
			for request, want := range map[string]int{"take/login/a": 5, "take/offer/a": 1, "reserve/pool/a": 4, "take/both/b": 5, "take/login/pro": 8,
				"reserve/llm/c?tokens=300": 3} {
				if got := burst(nodes, "POST /v1/"+request); got != want {
					t.Errorf("%d nodes, %s: %d allowed, want %d", count, request, got, want)
				}
			}
			time.Sleep(time.Second)
			nodes[count-1].Want("GET /v1/buckets/plain/b", `"used":5,`)
		})
	}
}

func TestStrictLimitsBehaveAsOnOneNode(t *testing.T) {
	seeds.SkipSlow(t)
	strictStory(t, 3, func(_ *memnet.Network, nodes []*harness.Operator) {
		_, others := byRole(t, nodes)
		a, b := others[0], others[1]
		began := time.Now()
		a.Want("POST /v1/take/login/ann?cost=5", `^200 .*"remaining":0,`)
		if took := time.Since(began); took > 96*time.Millisecond { // in virtual time
			t.Errorf("a take took %v, with a round trip of 80 ms", took)
		}
		b.Want("POST /v1/credit/login/ann?tokens=2", `^200 .*"tokens":2,"remaining":2,`)
		a.OK("POST /v1/take/login/ann?cost=2")
		b.Want("POST /v1/take/login/ann", `^429 .*"reason":"rate_limited"`)
		b.OK("POST /v1/reset/login/ann", "POST /v1/take/login/ann?cost=3", "POST /v1/charge/login/ann?cost=2")
		a.Want("POST /v1/take/login/ann", "^429 ")

		id := regexp.MustCompile(`"id":"([^"]+)"`)
		for range 6 { // more reservations than the concurrency limit has slots
			reserved := id.FindStringSubmatch(a.Want("POST /v1/reserve/llm/bob?tokens=900", "^200 "))[1]
			renewed := id.FindStringSubmatch(a.Want("POST /v1/renew/"+reserved+"?tokens=4&ttl=1m", "^200 "))[1]
			b.Want("POST /v1/settle/"+renewed+"?tokens=6", `^200 .*"applied":true`)
		}
		b.Want("POST /v1/take/tokens/bob?tokens=1", `"remaining":939,`)

		a.OK("POST /v1/take/locked/eve")
		b.Want("POST /v1/take/locked/eve", `"locked":true`)
		time.Sleep(time.Minute)
		a.Want("POST /v1/take/locked/eve", `"locked":true`)
		a.OK("PUT /-/plans/user=eve?blocked=fraud")
		b.Want("POST /v1/take/login/eve", "^403 ")
	})
}

func TestStrictLimitsSurviveTheCrashOfTheCoordinator(t *testing.T) {
	seeds.SkipSlow(t)
	strictStory(t, 3, func(_ *memnet.Network, nodes []*harness.Operator) {
		for i := range 4 {
			coordinator, others := byRole(t, nodes)
			offer := fmt.Sprint("POST /v1/take/offer/", i)
			nodes[i%3].OK(offer)
			harness.Kill(coordinator.Machine)
			for _, o := range others {
				o.Want(offer, `^429 .*"reason":"rate_limited"`)
			}
			others[1].OK(offer + "-next")
			coordinator.Start()
			time.Sleep(2 * time.Second)
			coordinator.Want(offer+"-next", `^429 .*"reason":"rate_limited"`)
		}
	})
}

func TestAMinorityDeniesStrictRequests(t *testing.T) {
	seeds.SkipSlow(t)
	strictStory(t, 3, func(net *memnet.Network, nodes []*harness.Operator) {
		coordinator, others := byRole(t, nodes)
		harness.Partition(net, true, coordinator.Machine, others[0].Machine, others[1].Machine)
		coordinator.Want("POST /v1/take/offer/ann", `^429 .*"retry_after_ms":1000,.*"reason":"undecided"`)
		others[0].OK("POST /v1/take/offer/ann")
		began := time.Now()
		coordinator.Want("POST /v1/reserve/pool/bob", `^429 .*"reason":"undecided"`)
		coordinator.Want("POST /v1/credit/offer/ann", "^503 ")
		coordinator.OK("POST /v1/charge/tokens/ann?tokens=1000")
		if took := time.Since(began); took > 0 {
			t.Errorf("a node without a majority waited for %v", took)
		}
		net.HealAll()
		time.Sleep(5 * time.Second)
		others[1].Want("POST /v1/take/tokens/ann?tokens=1", `^429 .*"reason":"rate_limited"`)
		coordinator.OK("POST /v1/take/offer/bob")
	})
}

func TestEnvoyReportsACreditThatWasNotConfirmed(t *testing.T) {
	const (
		rules  = "envoy: {domains: {edge: [{match: [{key: login}], limit: login}, {match: [{key: tokens}], limit: tokens, charge: true}]}}"
		credit = `{"entries":[{"key":"login","value":"ann"}],"is_negative_hits":true}`
		take   = `{"entries":[{"key":"login","value":"bob"}]}`
		charge = `{"entries":[{"key":"tokens","value":"ann"}],"hits_addend":7}`
	)
	harness.Story(t, 3, strictLimits+rules, func(net *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("GET /healthz") // creates the operator's server
		a.Server().Envoy.Replace(a.Machine.Config.Envoy)
		post := func(descriptors ...string) string {
			return `POST /json {"domain":"edge","descriptors":[` + strings.Join(descriptors, ",") + "]}"
		}
		harness.Partition(net, true, a.Machine, nodes[1].Machine, nodes[2].Machine)
		time.Sleep(5 * time.Second)
		a.Want(post(credit), "^503 .*may or may not")
		// The response must be a denial, because an Envoy that fails open would allow the take
		// after an error.
		if got := a.Want(post(credit, take, charge), "^429 .*undecided"); strings.Contains(got, "rate_limited") {
			t.Errorf("wrong reason: %s", got)
		}
		if b, err := a.Look("tokens", "ann"); err != nil || b.Used.Whole() != 7 {
			t.Errorf("the charge was lost: %+v, %v", b, err)
		}
		if want := `openclaw_envoy_descriptors_total{bucket="login",result="credited"} 0`; !strings.Contains(a.Server().Page(), want) {
			t.Errorf("no %s", want)
		}
	})
}

func TestOneBrokenLinkCausesNoTakeover(t *testing.T) {
	seeds.SkipSlow(t)
	strictStory(t, 3, func(net *memnet.Network, nodes []*harness.Operator) {
		coordinator, others := byRole(t, nodes)
		for i, o := range others {
			net.Cut(coordinator.Addr, o.Addr)
			for j := range 30 {
				o.OK(fmt.Sprintf("POST /v1/take/offer/%d-%d", i, j))
				time.Sleep(time.Second)
			}
			net.HealAll()
			time.Sleep(2 * time.Second)
			if now, _ := byRole(t, nodes); now != coordinator {
				t.Fatal("the coordinator was replaced")
			}
		}
	})
}

func TestARollingRestartDeniesNoStrictRequest(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	for _, count := range []int{2, 3} {
		strictStory(t, count, func(_ *memnet.Network, nodes []*harness.Operator) {
			for i := range 2 * count {
				var restarted atomic.Bool
				var clients sync.WaitGroup
				via := nodes[(i+1)%count].Node
				for c := range 4 {
					clients.Go(func() {
						for j := 0; !restarted.Load(); j++ {
							if d, err := via.Take("offer", fmt.Sprint(i, "-", c, "-", j), 1); err != nil || !d.Allowed {
								t.Errorf("%d nodes, restart %d: allowed %v, undecided %v, %v", count, i, d.Allowed, d.Undecided, err)
								return
							}
							time.Sleep(7 * time.Millisecond)
						}
					})
				}
				time.Sleep(100 * time.Millisecond)
				nodes[i%count].Restart()
				restarted.Store(true)
				clients.Wait()
			}
		})
	}
}

func TestAClusterWithoutStrictLimitsElectsNobody(t *testing.T) {
	harness.Story(t, 3, "limits: [{name: offer, key: user, capacity: 1, window: lifetime}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		if c := nodes[0].Cluster().Coordinator; c != "" || nodes[0].Node.Strict().Available() {
			t.Errorf("%q coordinates", c)
		}
		nodes[1].OK("POST /v1/take/offer/ann")
		nodes[1].Reload(2, strictLimits)
		nodes[1].OK("POST /v1/take/offer/bob")
		nodes[2].Want("POST /v1/take/offer/ann", `"reason":"rate_limited"`)
		if nodes[0].Cluster().Coordinator == "" {
			t.Error("no coordinator is shown")
		}
	})
}
