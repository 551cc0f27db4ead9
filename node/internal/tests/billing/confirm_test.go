package billing

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

var withoutStrict = strings.ReplaceAll(quotas, ", strict: true", "")

func TestWritesNeedAMajority(t *testing.T) {
	writes := []string{
		"PUT /-/plans/org=ann?plan=pro&%s", "DELETE /-/plans/org=bob?%s", "POST /-/erase/org=eve?%s",
		"POST /-/plans?%s org,plan\nkim,pro\n", "DELETE /v1/topup/plain/ann?id=pay&%s", "POST /v1/topup/plain/ann?tokens=5&%s",
	}
	for _, yaml := range []string{quotas, withoutStrict} {
		withCluster(t, yaml, func(c *cluster) {
			c.third.Want("POST /v1/topup/plain/ann?tokens=5", "^200", "pay")
			c.isolate(c.third, true)
			for _, write := range writes {
				var id []string
				if strings.Contains(write, "topup") {
					id = []string{"pay"}
				}
				for _, confirm := range []string{"", "confirm=majority"} { // a repeat changes nothing, and still needs its confirmation
					c.third.Want(fmt.Sprintf(write, confirm), "^503 .*in effect on "+c.third.Config.Node+", but", id...)
					c.next.Want(fmt.Sprintf(write, confirm), "^200", id...)
				}
				c.third.Want(fmt.Sprintf(write, "confirm=none"), "^200", id...)
			}
		})
	}
}

func TestAnInvoiceNeedsAMajority(t *testing.T) {
	withCluster(t, withoutStrict, func(c *cluster) {
		const invoice = "POST /v1/reset/plain/ann?idempotency_key=invoice"
		c.third.OK("POST /v1/take/plain/ann?cost=7")
		c.third.Want(invoice+"-1", `^200 .*"cleared":7`)
		c.isolate(c.third, true)
		c.next.Want(invoice+"-1", `^200 .*"cleared":7.*"again":true`)
		c.third.OK("POST /v1/take/plain/ann?cost=5")
		c.third.Want(invoice+"-2", `^503 .*"not_applied"`)
		c.third.Want(invoice+"-2&confirm=none", `^200 .*"cleared":5`)
		c.third.Want("POST /v1/reset/plain/ann", "^200")
		c.third.Want("POST /v1/reset/plain/ann?confirm=majority", "^400 .*idempotency key")
	})
}

func TestARestoreOfAccountsNeedsAMajority(t *testing.T) {
	var backup string
	harness.Story(t, 1, withoutStrict, func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/topup/credits/ann?tokens=10")
		backup = nodes[0].Do("GET /-/backup", "")
	})
	withCluster(t, withoutStrict, func(c *cluster) {
		c.isolate(c.third, true)
		c.third.Want("POST /-/restore "+backup, "^503 .*no majority.*--merge")
		c.third.Want("POST /-/restore?merge=true&confirm=none "+backup, "^200")
		c.next.Want("POST /-/restore "+backup, "^200")
		c.isolate(c.next, true)
		c.leader.Want("GET /v1/buckets/credits/ann", `"tokens":10,`)
	})
}

func TestAnUnconfirmedBlockAppliesAndSpreads(t *testing.T) {
	withCluster(t, withoutStrict, func(c *cluster) {
		c.isolate(c.third, true)
		c.third.Want("PUT /-/plans/org=ann?blocked=abuse", "^503")
		c.third.Want("PUT /-/plans/org=bob?blocked=abuse&blocked_for=1h", "^503")
		c.third.Want("POST /v1/take/plain/ann", "^403")
		c.third.Want("POST /v1/take/plain/bob", "^403")
		c.isolate(c.third, false)
		c.wantEverywhere("plain/ann", `"blocked":true`)
		c.wantEverywhere("plain/bob", `"blocked":true`)
	})
}

func TestANewTopUpOnAMinorityChangesNothing(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		c.isolate(c.third, true)
		for _, limit := range []string{"plain", "credits"} {
			c.third.Want("POST /v1/topup/"+limit+"/ann?tokens=5", `^503 .*"not_applied"`)
			c.third.Want("POST /v1/topup/"+limit+"/ann?tokens=5", `^503 .*"not_applied"`, "pay")
			if _, err := c.third.TopUp(limit, "ann", "", 5); err == nil {
				t.Errorf("%s: a top-up in Go succeeded", limit)
			}
		}
		c.isolate(c.third, false)
		c.wantEverywhere("plain/ann", `"tokens":1000,`)
		c.wantEverywhere("credits/ann", `"tokens":0,`)
	})
}

// The node is cut off at each stage of a top-up without an ID, and is then lost or returns.
func TestTheStatusOfAnInterruptedTopUpIsTrue(t *testing.T) {
	for _, yaml := range []string{quotas, withoutStrict} {
		for _, isLost := range []bool{false, true} {
			withCluster(t, yaml, func(c *cluster) { interruptTopUps(t, c, isLost) })
		}
	}
}

func interruptTopUps(t *testing.T, c *cluster, isLost bool) {
	responses := make([]string, 20)
	var all sync.WaitGroup
	for i := range responses {
		all.Go(func() { responses[i] = c.third.Send(fmt.Sprint("POST /v1/topup/credits/org", i, "?tokens=5")) })
		time.Sleep(30 * time.Millisecond)
	}
	c.isolate(c.third, true)
	all.Wait()
	if !isLost {
		c.isolate(c.third, false)
	}
	time.Sleep(40 * time.Second)
	for i, response := range responses {
		want := `"tokens":0,`
		if strings.HasPrefix(response, "200") {
			want = `"tokens":5,`
		}
		if _, id, isInDoubt := strings.Cut(response, "revoke the ID "); isInDoubt && isLost {
			c.next.Want(fmt.Sprint("DELETE /v1/topup/credits/org", i, "?id=", strings.Fields(id)[0]), "^200|^404")
		}
		c.next.Want(fmt.Sprint("GET /v1/buckets/credits/org", i), want)
	}
	for _, status := range []string{"200", "503", "504"} {
		if !slices.ContainsFunc(responses, func(r string) bool { return strings.HasPrefix(r, status) }) {
			t.Errorf("no response has the status %s: %q", status, responses)
		}
	}
}

func TestRepeatedWritesCountOnceThroughTheLossOfANode(t *testing.T) {
	for lost := range 3 {
		withCluster(t, quotas, func(c *cluster) {
			time.AfterFunc(200*time.Millisecond, func() { c.isolate(c.all[lost], true) })
			var all sync.WaitGroup
			for i := range 10 {
				for _, write := range []string{"POST /v1/topup/plain/ann?tokens=1", "POST /v1/topup/credits/ann?tokens=1", "PUT /-/plans/org=%d?blocked=x&blocked_for=1h"} {
					all.Go(func() { c.repeat(strings.Replace(write, "%d", fmt.Sprint(i), 1), i) })
				}
				time.Sleep(30 * time.Millisecond)
			}
			all.Wait()
			survivor := c.all[(lost+1)%3]
			survivor.Want("GET /v1/buckets/plain/ann", `"tokens":1010,`)
			survivor.Want("GET /v1/buckets/credits/ann", `"tokens":10,`)
			for i := range 10 {
				survivor.Want(fmt.Sprint("POST /v1/take/plain/", i), "^403")
			}
		})
	}
}

// repeat sends a write to the nodes in turn, until it succeeds.
func (c *cluster) repeat(write string, id int) {
	for attempt := range 6 {
		if strings.HasPrefix(c.all[(id+attempt)%3].Send(write, fmt.Sprint(id)), "200") {
			return
		}
		time.Sleep(time.Second)
	}
	c.leader.T.Errorf("%s has failed twice on each node", write)
}

func TestAWriteDoesNotWaitForAHungNode(t *testing.T) {
	harness.Story(t, 3, withoutStrict, func(net *memnet.Network, nodes []*harness.Operator) {
		// The confirmation would arrive within the timeout of its call.
		net.Link(nodes[0].Addr, nodes[2].Addr, memnet.Link{Delay: 350 * time.Millisecond})
		nodes[0].Want("PUT /-/plans/org=ann?blocked=abuse", `^200 .*"nodes":2`)
	})
}
