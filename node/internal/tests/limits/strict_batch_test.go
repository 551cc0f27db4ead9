package limits

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const batchLimits = `
limits:
  - {name: strict, key: user, capacity: 6, window: day, strict: true}
  - {name: locking, key: user, capacity: 3, window: day, lockout: 10m, strict: true}
  - {name: plain, key: user, capacity: 12, window: day}
  - {name: other, key: user, capacity: 7, window: day, lockout: 10m}
  - {name: team, key: org, capacity: 25, window: day}
  - {name: trial, key: user, capacity: 3, window: day, strict: true, shadow: true}
  - {name: spare, key: user, capacity: 2, refill_rate: 1/d, backup: {capacity: 1, refill_rate: 1/d}}
groups:
  mixed: [strict, plain, trial]
  wide: [locking, team, other]
  ordinary: [plain, other, team]
  backed: [strict, spare]
plans: {small: {plain: 2, strict: 2}}
envoy: {domains: {edge: [{match: [{key: user}], limit: strict, charge: true}]}}
`

const roundTrip = 80 * time.Millisecond

// batchStory runs three nodes. a and b are not the coordinator.
func batchStory(t *testing.T, play func(net *memnet.Network, coordinator, a, b *harness.Operator)) {
	harness.Story(t, 3, batchLimits, func(net *memnet.Network, nodes []*harness.Operator) {
		net.Default(memnet.Link{Delay: roundTrip / 2})
		for _, o := range nodes {
			o.OK("GET /healthz") // creates the operator's server, which is not safe to do concurrently
		}
		time.Sleep(time.Second)
		coordinator, others := byRole(t, nodes)
		play(net, coordinator, others[0], others[1])
	})
}

func takeOf(limit, key string) string { return fmt.Sprintf(`{"limit":%q,"key":%q}`, limit, key) }

// sendBatch returns the result of each take, and how much virtual time the batch took.
func sendBatch(o *harness.Operator, takes ...string) (results []string, took time.Duration) {
	o.T.Helper()
	began := time.Now()
	_, body := o.Try("POST /v1/take", `{"takes":[`+strings.Join(takes, ",")+"]}")
	var response struct{ Takes []json.RawMessage }
	if err := json.Unmarshal([]byte(body), &response); err != nil || len(response.Takes) != len(takes) {
		o.T.Fatalf("%.300s: %v", body, err)
	}
	for _, raw := range response.Takes {
		results = append(results, string(raw))
	}
	return results, time.Since(began)
}

// outcomes has a letter for each result: allowed, backup, undecided or denied.
func outcomes(results []string) string {
	letters := []byte(strings.Repeat("d", len(results)))
	for i, r := range results {
		switch {
		case strings.Contains(r, `"backup":true`):
			letters[i] = 'b'
		case strings.HasPrefix(r, `{"allowed":true`):
			letters[i] = 'a'
		case strings.Contains(r, `"reason":"undecided"`):
			letters[i] = 'u'
		}
	}
	return string(letters)
}

// oneCall is the longest that one call to the coordinator may take. It allows for opening a
// connection in each direction.
const oneCall = 5 * roundTrip

// The single takes go to the coordinator, so that no result depends on when gossip arrives.
func TestABatchEqualsItsTakesInOrder(t *testing.T) {
	seeds.SkipSlow(t)
	// The comparison ignores what may differ between a batch and single takes. Retry delays have a
	// random part, which also decides which limit a denied group names first. For a cost above the
	// capacity, a batch reports the tokens that remained before its first take.
	ignored := regexp.MustCompile(`"retry_after_ms":\d+|batch-|single-`)
	tightest := regexp.MustCompile(`^{"allowed":false,.*("reason":"\w+").*("limits":)`)
	level := regexp.MustCompile(`"remaining":\d+`)
	normalize := func(result string) string {
		if strings.Contains(result, "exceeds_capacity") {
			result = level.ReplaceAllString(result, "")
		}
		return ignored.ReplaceAllString(tightest.ReplaceAllString(result, "$1$2"), "")
	}
	seeds.Run(t, 6, func(t *testing.T, seed uint64) {
		batchStory(t, func(_ *memnet.Network, coordinator, a, _ *harness.Operator) {
			a.OK("PUT /-/plans/user=batch-0?blocked=fraud", "PUT /-/plans/user=single-0?blocked=fraud",
				"PUT /-/plans/user=batch-1?plan=small", "PUT /-/plans/user=single-1?plan=small")
			time.Sleep(time.Second)
			random := rand.New(rand.NewPCG(seed, 0))
			var takes []string
			for range 80 {
				limit := []string{"strict", "locking", "plain", "other", "trial", "mixed", "wide", "ordinary"}[random.IntN(8)]
				keys := fmt.Sprintf(`"user":"@%d"`, random.IntN(4))
				if limit == "wide" || limit == "ordinary" {
					keys += `,"org":"@acme"`
				}
				takes = append(takes, fmt.Sprintf(`{"limit":%q,"keys":{%s},"cost":%d}`, limit, keys, 1+random.IntN(3)))
			}
			got, took := sendBatch(a, strings.Split(strings.ReplaceAll(strings.Join(takes, "\n"), "@", "batch-"), "\n")...)
			if took > oneCall {
				t.Errorf("the batch took %v", took)
			}
			for i, take := range takes {
				if want, _ := sendBatch(coordinator, strings.ReplaceAll(take, "@", "single-")); normalize(got[i]) != normalize(want[0]) {
					t.Errorf("take %d, %s:\nbatch  %s\nsingle %s", i, take, got[i], want[0])
					return
				}
			}
		})
	})
}

func TestABatchNeedsFewCalls(t *testing.T) {
	seeds.SkipSlow(t)
	batchStory(t, func(_ *memnet.Network, coordinator, a, b *harness.Operator) {
		for _, c := range []struct{ keyLength, calls int }{{4, 1}, {255, 2}} {
			var takes []string
			for i := range 1000 { // 250 keys, each taken from four times
				takes = append(takes, takeOf("locking", fmt.Sprintf("%0*d", c.keyLength, i%250)))
			}
			results, took := sendBatch(a, takes...)
			if got := outcomes(results); got != strings.Repeat("a", 750)+strings.Repeat("d", 250) || took > time.Duration(c.calls)*oneCall {
				t.Errorf("keys of %d bytes: %s after %v", c.keyLength, got, took)
			}
		}
		flood := slices.Repeat([]string{takeOf("strict", "eve")}, 8)
		sendBatch(a, flood...)
		if results, took := sendBatch(a, flood...); outcomes(results) != "dddddddd" || took > 0 {
			t.Errorf("the denials were not repeated: %s after %v", outcomes(results), took)
		}

		a.OK("POST /-/failover?on=true")
		group, spare := takeOf("backed", "ann"), takeOf("spare", "ann")
		if results, _ := sendBatch(a, group, group, spare, spare); outcomes(results) != "aabd" {
			t.Errorf("with a backup bucket: %s", outcomes(results))
		}
		a.Want("POST /v1/take/spare/ann", "^429 ") // the batch has used this node's backup bucket

		coordinator.OK("POST /-/failover?on=true")
		group, spare = takeOf("backed", "bob"), takeOf("spare", "bob")
		if results, _ := sendBatch(b, group, group, spare); outcomes(results) != "aad" {
			t.Errorf("with a backup bucket on the coordinator only: %s", outcomes(results))
		}
	})
}

// A small batch is one packet, which reaches the coordinator before gossip does.
func TestABatchCountsWhatItsNodeHasJustTaken(t *testing.T) {
	batchStory(t, func(_ *memnet.Network, _, a, _ *harness.Operator) {
		a.OK("POST /v1/take/plain/ann?cost=10")
		plain, mixed := takeOf("plain", "ann"), takeOf("mixed", "ann")
		if results, _ := sendBatch(a, plain, mixed, plain, mixed); outcomes(results) != "aadd" {
			t.Error(outcomes(results))
		}
	})
}

func TestABatchWithoutAMajorityIsDecidedInTime(t *testing.T) {
	batchStory(t, func(net *memnet.Network, coordinator, a, b *harness.Operator) {
		harness.Partition(net, true, a.Machine, coordinator.Machine, b.Machine)
		results, took := sendBatch(a, slices.Repeat([]string{takeOf("mixed", "ann"), takeOf("plain", "ann")}, 3)...)
		if got := outcomes(results); got != "uauaua" || took > 3*time.Second {
			t.Errorf("%s after %v", got, took)
		}
	})
}

func TestABatchDoesNotExceedALimitWhenTheCoordinatorCrashes(t *testing.T) {
	seeds.SkipSlow(t)
	for _, after := range []time.Duration{roundTrip / 4, roundTrip, 2 * roundTrip, 3 * roundTrip} {
		batchStory(t, func(_ *memnet.Network, coordinator, a, b *harness.Operator) {
			takes, killed := slices.Repeat([]string{takeOf("strict", "ann")}, 100), make(chan struct{})
			time.AfterFunc(after+333*time.Microsecond, func() { // the odd offset avoids instants at which the node writes files
				harness.Kill(coordinator.Machine)
				close(killed)
			})
			first, took := sendBatch(a, takes...)
			<-killed
			second, _ := sendBatch(b, takes...)
			coordinator.Start() // harness.Story expects all nodes to be running when it stops them
			if got := outcomes(first) + outcomes(second); strings.Count(got, "a") > 6 || took > 3*time.Second {
				t.Errorf("crash after %v: %s after %v", after, got, took)
			}
		})
	}
}

func TestEnvoySendsStrictChargesAndCreditsTogether(t *testing.T) {
	batchStory(t, func(_ *memnet.Network, coordinator, a, _ *harness.Operator) {
		a.Server().Envoy.Replace(a.Machine.Config.Envoy)
		for _, c := range []struct{ hits, used string }{{`"hits_addend":5`, "5"}, {`"hits_addend":2,"is_negative_hits":true`, "3"}} {
			var descriptors []string
			for i := range 30 {
				descriptors = append(descriptors, fmt.Sprintf(`{"entries":[{"key":"user","value":"u%d"}],%s}`, i, c.hits))
			}
			began := time.Now()
			a.OK(`POST /json {"domain":"edge","descriptors":[` + strings.Join(descriptors, ",") + "]}")
			if took := time.Since(began); took > 2*oneCall { // two calls, because for a charge the node also asks the leader whether any tokens were left
				t.Errorf("%s took %v", c.hits, took)
			}
			time.Sleep(roundTrip) // the leader applies a log entry later than the follower that responded
			coordinator.Want("GET /v1/buckets/strict/u0", `"used":`+c.used+",")
			coordinator.Want("GET /v1/buckets/strict/u29", `"used":`+c.used+",")
		}
	})
}
