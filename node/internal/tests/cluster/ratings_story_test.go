package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// Three nodes are partitioned, both sides receive votes, and every request is sent twice. After the
// partition heals, all nodes count each vote once, including those that were changed or withdrawn
// on the other side. Subjects that an operator removes meanwhile stay removed. Then all nodes
// restart from their stores, one of them without its disk.
func TestVotesOfBothSidesOfACutAreCountedOnce(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		kv := fixture.NewSharedStore(t)
		ms := harness.StartCluster(t, net, 3, func(c *config.Config) {
			c.RatingsLimit, c.Limits[0].Capacity = "slow", 1e9
			c.Stores = &config.Stores{Primary: kv, Shared: true}
		})
		rate := func(to *harness.Machine, b rating.Ballot) {
			t.Helper()
			b.Payer = "payer"
			if out, err := to.Rate(b); err != nil || !out.Take.Allowed {
				t.Fatalf("%+v: %+v, %v", b, out, err)
			}
		}
		// vote sends the votes of 120 named raters, and of 120 who only have an idempotency key,
		// which fill several pages. Each is sent twice. If third is 0, 1 or 2, only that third of
		// them vote.
		vote := func(subject string, value, third int, to ...*harness.Machine) {
			t.Helper()
			for i := range 120 {
				for try := range 2 {
					if third < 0 || i%3 == third {
						rate(to[(i+try)%len(to)], rating.Ballot{Subject: subject, Vote: value, Rater: fmt.Sprint("rater-", i)})
						rate(to[(i+try)%len(to)], rating.Ballot{Subject: subject, Vote: value, Once: fmt.Sprint("key-", i)})
					}
				}
			}
		}
		for _, subject := range []string{"latte", "spam-1", "spam-2"} {
			vote(subject, 1, -1, ms...)
		}
		time.Sleep(2 * time.Second)
		harness.Partition(net, true, ms[2], ms[:2]...)
		time.Sleep(5 * time.Second)
		vote("latte", -1, 0, ms[:2]...)
		vote("latte", 0, 1, ms[2])
		vote("tea", 1, -1, ms...) // a retry reaches the other side
		vote("spam-1", -1, -1, ms[2])
		for i := range 30 { // votes without a rater or key count each time that they are sent
			rate(ms[i%3], rating.Ballot{Subject: "latte", Vote: 1})
		}
		if removed, err := ms[0].RemoveRatings("spam-", true); removed != 2 || err != nil {
			t.Errorf("%d removed, %v", removed, err)
		}
		harness.Partition(net, false, ms[2], ms[:2]...)

		wantRatings(t, "after the partition", ms)
		harness.StopAll(ms...)
		ms[1].Config.DataDir = nodetest.Disk(t)
		harness.StartAll(ms...)
		vote("tea", 1, -1, ms...) // repeated votes must not count again
		wantRatings(t, "after a restart of all", ms)
		harness.StopAll(ms...)
	})
}

// wantRatings waits for gossip, and checks that every node has the final votes, rejects votes on
// removed subjects, and has needed no repair.
func wantRatings(t *testing.T, when string, ms []*harness.Machine) {
	t.Helper()
	time.Sleep(15 * time.Second)
	for _, m := range ms {
		for subject, want := range map[string][2]int64{"latte": {80 + 30, 80}, "tea": {240, 0}, "spam-1": {}, "spam-2": {}} {
			if r := m.LookRating(subject); r.Up != want[0] || r.Down != want[1] {
				t.Errorf("%s: %s has %+v, want %v", when, m.Config.Node, r, want)
			}
		}
		var no *api.Refusal
		late := rating.Ballot{Subject: "spam-1", Vote: 1, Rater: "late", Payer: "late"}
		if _, err := m.Rate(late); !errors.As(err, &no) || no.Status != http.StatusGone {
			t.Errorf("%s: %s takes a vote on what was removed: %v", when, m.Config.Node, err)
		}
		if top := m.TopRatings(10, ""); len(top) != 2 {
			t.Errorf("%s: %s ranks %v", when, m.Config.Node, top)
		}
		if repairs := m.Stats().Repairs; repairs > 0 {
			t.Errorf("%s: %s needed %d repairs", when, m.Config.Node, repairs)
		}
	}
}
