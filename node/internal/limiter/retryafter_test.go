package limiter

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
)

// If waiting cannot help, the decision reports api.Never instead of a wait.
func TestWhatNeverComesBackHasNoWait(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	def := q.Find("bench").Definition
	def.Window = crdt.Lifetime
	if err := q.Replace([]crdt.Definition{def}, 3); err != nil {
		t.Fatal(err)
	}
	if d := q.take(100, true, 0); d.ResetAfter != api.Never {
		t.Errorf("a lifetime ends in %v", d.ResetAfter)
	}
	if d := q.take(1, false, 0); !d.Never() || d.RetryAfter != api.Never {
		t.Errorf("try again in %v", d.RetryAfter)
	}
	large := Decision{Limit: quietNode(t, 100, "1", 10).Find("bench"), Cost: 101, Level: 100 * crdt.Token}
	q.Waits(&large)
	if !large.Never() || large.ResetAfter != api.Never {
		t.Errorf("a cost above the capacity fits in %v", large.ResetAfter)
	}
}

// If open reservations hold the missing tokens, the wait ends when those reservations expire.
func TestEstimatesShortenAWait(t *testing.T) {
	q := newQuotas(t, crdt.Quorum)
	held := int64(0)
	until := q.Now().Add(7 * time.Second)
	q.freedBy = func(_ *Limit, _ string, tokens int64) (time.Time, bool) { return until, tokens <= held }
	q.take(100, true, 0)
	for _, c := range []struct {
		held, cost int64
		soon       bool
	}{{0, 1, false}, {30, 30, true}, {30, 31, false}} {
		held = c.held
		if d := q.take(c.cost, false, 0); (d.RetryAfter < 8*time.Second) != c.soon || d.RetryAfter < 7*time.Second {
			t.Errorf("%+v: try again in %v", c, d.RetryAfter)
		}
	}
}

// A client that waits as long as it was told is allowed, even if the node's refill clock has not
// ticked yet.
func TestWhoWaitsIsNotRefusedAgain(t *testing.T) {
	n := quietNode(t, 1, "1", 10)
	n.Take("bench", "alice", 1)
	if d, _ := n.Take("bench", "alice", 1); d.Allowed {
		t.Errorf("%+v", d)
	}
	n.refill.Shown[crdt.Quorum].Add(int64(time.Second - limit.TwoTicks/2 - time.Millisecond))
	if d, _ := n.Take("bench", "alice", 1); !d.Allowed {
		t.Errorf("a second later, a tick behind: %+v", d)
	}
}
