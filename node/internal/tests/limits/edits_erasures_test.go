package limits

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// rekeyed is a limit whose key setting the test edits. The keys X-Org and org read the same header,
// so an edit from one to the other is only a rename.
type rekeyed struct {
	name, settings string
	use            []string // requests that make bob's next take fail
}

var rekeyedLimits = []rekeyed{
	{"quota", "capacity: 100, window: lifetime", []string{"POST /v1/take/a/bob?cost=100"}},
	{"token bucket", "capacity: 100, refill_rate: 1/d", []string{"POST /v1/take/a/bob?cost=100"}},
	{"strict", "capacity: 100, window: lifetime, strict: true", []string{"POST /v1/take/a/bob?cost=100"}},
	{"lockout", "capacity: 100, refill_rate: 100/s, lockout: 5h", []string{"POST /v1/take/a/bob?cost=100", "POST /v1/take/a/bob?cost=100"}},
}

// by returns the settings for editor.edit. Another limit keeps all names in use, so that each can
// be erased.
func (k rekeyed) by(key string) string {
	const other = "{name: b, key: [org, user, {header: X-Org}], capacity: 1, window: day"
	return fmt.Sprintf("key: %s, %s}, %s", strings.Replace(key, "X-Org", "{header: X-Org}", 1), k.settings, other)
}

func (k rekeyed) awaitLeader() {
	if k.name == "strict" {
		time.Sleep(10 * time.Second)
	}
}

func (k rekeyed) exhaust(o *harness.Operator) {
	k.awaitLeader()
	for _, request := range k.use {
		o.Send(request)
	}
	time.Sleep(2 * time.Second)
}

// want checks on every node whether bob's usage or lockout still exists. It first waits for the
// limit named lockout to refill, so that only its lockout can deny the take.
func (k rekeyed) want(isKept bool, nodes []*harness.Operator) {
	k.awaitLeader()
	time.Sleep(3 * time.Second)
	status := map[bool]string{true: "^429", false: "^200"}[isKept]
	for _, n := range nodes {
		n.Want("POST /v1/take/a/bob?cost=10", status)
	}
}

// rekeyings are sequences of edits to a key and erasures of bob, after org=bob has used the limit.
var rekeyings = map[string]bool{ // whether the usage is kept
	"user=bob user org":        true,
	"user user=bob org":        true,
	"user org user=bob":        true,
	"org=bob user org":         false,
	"user org=bob":             false,
	"user org=bob org":         false,
	"user org org=bob":         false,
	"user charge org=bob org":  false,
	"user charge org user=bob": false, // both customers have used the bucket
	"X-Org":                    true,
	"X-Org=bob X-Org org":      true,
	"X-Org X-Org=bob":          false,
	"X-Org X-Org=bob org":      false,
	"X-Org org X-Org=bob":      true,
	"user X-Org X-Org=bob org": true,
}

func TestAnErasureFollowsTheCustomerThroughEditsOfTheKey(t *testing.T) {
	tier.Full(t)
	for i, k := range rekeyedLimits {
		for steps, isKept := range rekeyings {
			isEditEraseRevert := strings.Count(steps, " ") == 2 && strings.HasSuffix(steps, "=bob org")
			if i > 0 && !isEditEraseRevert { // the other sequences do not depend on the kind of limit
				continue
			}
			t.Run(k.name+"/"+steps, func(t *testing.T) {
				withEdits(t, k.by("org"), func(e *editor) {
					k.exhaust(e.Operator)
					for step := range strings.FieldsSeq(steps) {
						switch {
						case step == "charge":
							e.OK("POST /v1/charge/a/bob?cost=1")
						case strings.Contains(step, "="):
							e.OK("POST /-/erase/" + step)
						default:
							e.edit(k.by(step))
							k.awaitLeader()
						}
					}
					k.want(isKept, e.nodes)
				})
			})
		}
	}
}

// erasuresAfterEdit are an edit of the key, the erasure that follows it, and whether that keeps the
// usage of org=bob.
var erasuresAfterEdit = []struct {
	key, erased string
	isKept      bool
}{{"user", "user=bob", true}, {"user", "org=bob", false}, {"X-Org", "X-Org=bob", false}}

func TestANodeThatMissedAKeyEditErasesTheRightCustomer(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	for _, k := range rekeyedLimits {
		for _, c := range erasuresAfterEdit {
			t.Run(k.name+"/"+c.erased, func(t *testing.T) {
				harness.Story(t, 3, limitA(k.by("org")), func(_ *memnet.Network, nodes []*harness.Operator) {
					k.exhaust(nodes[0])
					nodes[2].Stop()
					nodes[0].Reload(2, limitA(k.by(c.key)))
					time.Sleep(10 * time.Second)
					nodes[0].OK("POST /-/erase/" + c.erased)
					nodes[2].Start()
					time.Sleep(20 * time.Second)
					nodes[0].Reload(3, limitA(k.by("org")))
					k.want(c.isKept, nodes)
				})
			})
		}
	}
}

func TestARestoreAfterAKeyEditErasesTheRightCustomer(t *testing.T) {
	for _, k := range rekeyedLimits {
		for _, c := range erasuresAfterEdit {
			t.Run(k.name+"/"+c.erased, func(t *testing.T) {
				var backup string
				harness.Story(t, 1, limitA(k.by("org")), func(_ *memnet.Network, nodes []*harness.Operator) {
					k.exhaust(nodes[0])
					backup = nodes[0].Do("GET /-/backup", "")
				})
				harness.Story(t, 1, limitA(k.by(c.key)), func(_ *memnet.Network, nodes []*harness.Operator) {
					n := nodes[0]
					time.Sleep(time.Minute)
					n.OK("POST /-/erase/" + c.erased)
					n.Do("POST /-/restore?merge=true", backup)
					n.Config = fixture.WithFile(t, n.Config, harness.AccountsFile(2, limitA(k.by("org"))))
					n.Restart()
					k.want(c.isKept, nodes)
				})
			})
		}
	}
}

func TestAnErasureFollowsATopUpThroughAnEditOfTheKey(t *testing.T) {
	k := rekeyed{settings: "capacity: 0, window: lifetime"}
	for _, c := range erasuresAfterEdit {
		t.Run(c.erased, func(t *testing.T) {
			withEdits(t, k.by("org"), func(e *editor) {
				e.OK("POST /v1/topup/a/bob?tokens=100", "POST /v1/take/a/bob?cost=30")
				e.edit(k.by(c.key))
				e.OK("POST /-/erase/" + c.erased)
				e.edit(k.by("org"))
				if c.isKept {
					e.wantLeft("bob", 70)
				} else {
					e.wantLeft("bob", 0)
				}
			})
		})
	}
}

func TestUsageThatReturnsUnderAnotherKeyKeepsItsCustomer(t *testing.T) {
	harness.LongStory(t)
	k := rekeyedLimits[0]
	for _, c := range erasuresAfterEdit {
		t.Run(c.erased, func(t *testing.T) {
			withEdits(t, k.by("org"), func(e *editor) {
				k.exhaust(e.Operator)
				e.edit(rekeyed{settings: "capacity: 1, window: day"}.by("org"))
				e.edit(k.by(c.key))
				e.OK("POST /-/erase/" + c.erased)
				e.edit(k.by("org"))
				k.want(c.isKept, e.nodes)
			})
		})
	}
}

// After this edit, no limit has the former name, so the customer can only be erased under the new one.
func TestAnErasureCoversAKeyThatHasMovedToAnotherHeader(t *testing.T) {
	const settings = "key: {header: %s}, capacity: 100, window: 3650d"
	withEdits(t, fmt.Sprintf(settings, "X-A"), func(e *editor) {
		e.OK("POST /v1/topup/a/bob?tokens=50", "POST /v1/take/a/bob?cost=120")
		e.edit(fmt.Sprintf(settings, "X-B"))
		e.wantLeft("bob", 30)
		e.OK("POST /-/erase/X-B=bob")
		time.Sleep(3 * time.Second)
		e.wantLeft("bob", 100)
	})
}
