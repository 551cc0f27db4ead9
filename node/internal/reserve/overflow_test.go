package reserve

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

func wantOverflowUsed(t *testing.T, n *node, key string, want crdt.Milli) {
	t.Helper()
	if used := n.LookAt(n.Find("bench"), limit.OverflowKey(key)).Used; used != want*crdt.Token {
		t.Errorf("the overflow bucket has used %d millitokens, want %d tokens", used, want)
	}
}

// The key's own bucket has paid the first estimate, and is evicted before the renewal.
func TestRenewalThatOverflowsIsRefunded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := reserver(t)
		out := mustReserve(t, n, "eve", 30, time.Second)
		time.Sleep(3 * time.Second)
		n.Reservations.Tick()
		for i := range 2000 {
			n.Take("bench", fmt.Sprint("key-", i), 2)
		}
		before := n.LookAt(n.Find("bench"), limit.OverflowKey("eve")).Used / crdt.Token
		next, err := n.Renew(out.ID, time.Minute, func(*limit.Limit) (int64, error) { return 0, nil })
		if err != nil {
			t.Fatal(err)
		}
		wantOverflowUsed(t, n, "eve", before+30)
		mustSettle(t, n, next.ID, 5)
		wantOverflowUsed(t, n, "eve", before+5)
	})
}
