package limits

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const previewCustomers = 12

var previewKinds = []string{
	"window: hour", "window: day", "window: month", "window: year", "window: lifetime",
	"window: month, starts: 15", "window: day, time_zone: Asia/Tokyo", "refill_rate: 1/d",
}

type previewLimit struct {
	name, key, kind  string
	capacity, inPlan int
}

// previewFile is a generated config file.
type previewFile struct {
	orgOption string
	limits    []previewLimit
}

func (f *previewFile) body() string {
	text, plan := "limits:\n", ""
	for _, l := range f.limits {
		text += fmt.Sprintf("  - {name: %s, key: %s, capacity: %d, %s}\n", l.name, l.key, l.capacity, l.kind)
		plan += fmt.Sprintf("%s: %d, ", l.name, l.inPlan)
	}
	return text + "plans: {pro: {" + plan + "}}\n"
}

func (f *previewFile) asVersion2(discard ...string) string {
	text := harness.AccountsFile(2, f.body()) + "discard: [" + strings.Join(discard, ", ") + "]\n"
	return strings.Replace(text, "X-Org", "X-Org"+f.orgOption, 1)
}

func generatePreviewFile(r *rand.Rand) (f previewFile) {
	for i := range 3 {
		f.limits = append(f.limits, previewLimit{fmt.Sprint("l", i), "org", previewKinds[r.IntN(len(previewKinds))], 50, 80})
	}
	f.limits = append(f.limits, previewLimit{"sliding", "org", "window: day, sliding: true", 50, 80})
	return f
}

func (f previewFile) edited(r *rand.Rand) previewFile {
	f.limits = slices.Clone(f.limits)
	for range 1 + r.IntN(4) {
		l := &f.limits[r.IntN(len(f.limits))]
		switch r.IntN(9) {
		case 0:
			l.name += "x"
		case 1:
			l.key = "user"
		case 2:
			f.orgOption = []string{", lowercase: true", ", hash: true"}[r.IntN(2)]
		case 3, 4:
			if !strings.Contains(l.kind, "sliding") {
				l.kind = previewKinds[r.IntN(len(previewKinds))]
			}
		case 5:
			l.inPlan = 1 + r.IntN(90)
		default:
			l.capacity = 1 + r.IntN(60)
		}
	}
	return f
}

// of returns the path and the query for a customer's bucket. Every other organization has a capital.
func (l *previewLimit) of(customer int) string {
	if l.key == "user" {
		return fmt.Sprint(l.name, "?user=u", customer)
	}
	return l.name + "?" + previewOrg(customer)
}

func previewOrg(customer int) string {
	return fmt.Sprint("org=", []string{"c", "C"}[customer%2], customer)
}

// populate gives the customers usage, credits, plans, overrides and blocks.
func (f *previewFile) populate(o *harness.Operator, r *rand.Rand) {
	for customer := range r.IntN(previewCustomers + 1) {
		for _, l := range f.limits {
			if r.IntN(3) == 0 {
				o.OK(fmt.Sprint("POST /v1/take/", l.of(customer), "&cost=", 1+r.IntN(50)))
			}
			acceptsTopUps := strings.HasPrefix(l.kind, "window") && l.kind != "window: lifetime" && l.name != "sliding"
			if acceptsTopUps && r.IntN(8) == 0 {
				o.Want("POST /v1/topup/"+l.of(customer)+"&tokens=10", "^200", fmt.Sprint(l.name, "-", customer))
			}
		}
		accounts := []string{`{"plan":"pro"}`, `{"blocked":"fraud"}`, `{"overrides":{"l0":70}}`}
		if i := r.IntN(8); i < len(accounts) {
			o.OK("PUT /-/plans/" + previewOrg(customer) + " " + accounts[i])
		}
	}
}

// buckets returns what callers see of each customer, by limit.
func (f *previewFile) buckets(o *harness.Operator) map[string][]api.Bucket {
	all := map[string][]api.Bucket{}
	for _, l := range f.limits {
		all[l.name] = make([]api.Bucket, previewCustomers)
		for customer := range previewCustomers {
			if err := json.Unmarshal([]byte(o.Do("GET /v1/buckets/"+l.of(customer), "")), &all[l.name][customer]); err != nil {
				o.T.Fatal(err)
			}
		}
	}
	return all
}

func previewOf(o *harness.Operator, text string) (effect api.Preview) {
	o.T.Helper()
	c, _, err := config.Parse("edge.yaml", []byte(text))
	if err != nil {
		o.T.Fatal(err)
	}
	set, err := crdt.NewSet(0, c.LimitsVersion, c.Limits)
	if err != nil {
		o.T.Fatal(err)
	}
	request, _ := json.Marshal(api.PreviewRequest{Limits: set.Bytes(), Discard: c.Discard, File: "edge.yaml"})
	if err := json.Unmarshal([]byte(o.Do("POST /-/preview", string(request))), &effect); err != nil {
		o.T.Fatal(err)
	}
	return effect
}

// observe counts what an edit has done to a limit, from its buckets before and all buckets after it.
func (f *previewFile) observe(o *harness.Operator, name string, before []api.Bucket, after map[string][]api.Bucket) api.LimitPreview {
	seen := api.LimitPreview{Name: name}
	at := slices.IndexFunc(f.limits, func(l previewLimit) bool { return l.name == name })
	byOrg := slices.IndexFunc(f.limits, func(l previewLimit) bool { return l.key == "org" })
	for customer, was := range before {
		var now, account api.Bucket
		if at >= 0 {
			now, account = after[name][customer], after[name][customer]
		} else if byOrg >= 0 { // an account outlives a limit
			account = after[f.limits[byOrg].name][customer]
		}
		endsEarlier := was.ResetsAt != nil && now.ResetsAt != nil && now.ResetsAt.Before(*was.ResetsAt)
		count := func(figure *api.Kept, had, has bool) {
			if had {
				figure.Add(has)
			}
		}
		count(&seen.Usage, was.Used > 0, now.Used > 0 && !endsEarlier)
		count(&seen.Credits, was.ToppedUp > 0, now.ToppedUp > 0 && !endsEarlier)
		count(&seen.Plans, was.CapacityFrom == "plan", account.CapacityFrom == "plan")
		count(&seen.Blocks, was.Blocked, account.Blocked)
		count(&seen.Overrides, was.CapacityFrom == "override", now.CapacityFrom == "override")
		if wasServed := was.Used > 0 && was.Tokens > 0 && !was.Blocked; wasServed && at >= 0 {
			if status, _ := o.Try("POST /v1/take/"+f.limits[at].of(customer), ""); status != http.StatusOK {
				seen.Denied++
			}
		}
	}
	return seen
}

// needsDiscard reports whether the limit has lost data that an edit must name.
func (l *previewLimit) needsDiscard(seen *api.LimitPreview) bool {
	isLasting := l.kind != "window: hour" && l.kind != "refill_rate: 1/d"
	return isLasting && seen.Usage.Lose > 0 || seen.Credits.Lose+seen.Plans.Lose+seen.Blocks.Lose+seen.Overrides.Lose > 0
}

func TestAPreviewEqualsWhatAnEditThenDoes(t *testing.T) {
	seeds.Run(t, 100, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		old := generatePreviewFile(r)
		next := old.edited(r)
		harness.Story(t, 1, old.body(), func(_ *memnet.Network, nodes []*harness.Operator) {
			o := nodes[0]
			t.Logf("from\n%sto\n%s", old.body(), next.asVersion2())
			old.populate(o, r)
			before := old.buckets(o)

			effect := previewOf(o, next.asVersion2())
			wantVersion(o, 1)
			if !reflect.DeepEqual(before, old.buckets(o)) {
				t.Error("the preview has changed a bucket")
			}
			applyAsPreviewed(o, &next, effect.Rejection)

			time.Sleep(time.Second)
			after := next.buckets(o)
			for _, l := range old.limits {
				seen := next.observe(o, l.name, before[l.name], after)
				said := effect.Limits[slices.IndexFunc(effect.Limits, func(p api.LimitPreview) bool { return p.Name == l.name })]
				isEdited := !slices.Contains(next.limits, l) || next.orgOption != ""
				seen.Changes = said.Changes
				if !reflect.DeepEqual(said, seen) || isEdited != (said.Changes != nil) {
					t.Errorf("the preview is\n%+v, and then came\n%+v", said, seen)
				}
				if strings.Contains(effect.Rejection, "limit "+l.name+":") != l.needsDiscard(&seen) {
					t.Errorf("the rejection is %q, and then came %+v", effect.Rejection, seen)
				}
			}
		})
	})
}

// applyAsPreviewed reloads a file, expects a rejection if there is one, and then follows its advice.
func applyAsPreviewed(o *harness.Operator, f *previewFile, rejection string) {
	o.T.Helper()
	_, err := reloadFile(o, f.asVersion2(), false)
	if rejection != "" {
		if !strings.HasSuffix(fmt.Sprint(err), rejection) {
			o.T.Fatalf("the reload returned %v, and the preview %q", err, rejection)
		}
		_, names, _ := strings.Cut(rejection, "`discard: [")
		names, _, _ = strings.Cut(names, "]")
		if again := previewOf(o, f.asVersion2(names)).Rejection; again != "" {
			o.T.Errorf("with discard, the preview has the rejection %q", again)
		}
		_, err = reloadFile(o, f.asVersion2(names), false)
	}
	if err != nil {
		o.T.Fatal(err)
	}
}

func TestAPreviewFollowsSpendingChainsAndVersions(t *testing.T) {
	const chain = `limits:
  - {name: monthly, key: org, capacity: 100, window: month, then: credits}
  - {name: credits, key: org, capacity: 0, window: lifetime}
  - {name: calls, key: org, capacity: 3, in_flight: true}
`
	harness.Story(t, 3, chain, func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/take/monthly/rich?cost=50", "POST /v1/take/monthly/poor?cost=50", "POST /v1/reserve/calls/rich")
		nodes[0].Want("POST /v1/topup/credits/rich?tokens=500", "^200", "invoice-1")
		time.Sleep(5 * time.Second)

		lowered := strings.NewReplacer("100", "50", "capacity: 3", "capacity: 1").Replace(chain)
		effect := previewOf(nodes[1], harness.AccountsFile(2, lowered))
		want := []api.LimitPreview{
			{Name: "calls", Changes: []string{"capacity changes from 3 to 1"}, Usage: api.Kept{Keep: 1}, Denied: 1},
			{Name: "credits", Credits: api.Kept{Keep: 1}},
			{Name: "monthly", Changes: []string{"capacity changes from 100 to 50"}, Usage: api.Kept{Keep: 2}, Denied: 1},
		}
		if !reflect.DeepEqual(effect.Limits, want) || effect.Rejection+effect.Incomplete != "" {
			t.Errorf("got %+v\nwant %+v", effect, want)
		}
		if got := previewOf(nodes[1], harness.AccountsFile(1, lowered)).Rejection; !strings.Contains(got, "set version: 2") {
			t.Errorf("under the same version, the rejection is %q", got)
		}
		nodes[1].Want(`POST /-/preview {"limits":"AAAA"}`, "^400 .*cannot read the limits")
	})
}

func TestAPreviewSaysThatALimitWouldBeFull(t *testing.T) {
	const offer = "capacity: 1, window: lifetime, max_buckets: "
	harness.Story(t, 1, limitA(offer+"1000"), func(_ *memnet.Network, nodes []*harness.Operator) {
		takeAsNewKeys(nodes[0], "key-", 600)
		for size, want := range map[string]bool{"600": true, "601": false} {
			changes := previewOf(nodes[0], harness.AccountsFile(2, limitA(offer+size))).Limits[0].Changes
			if slices.Contains(changes, "it is full at once, with 600 buckets, so new keys are denied") != want {
				t.Errorf("max_buckets: %s has the changes %q", size, changes)
			}
		}
	})
}
