package denials

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
)

func deny(table *Table, prefix string, keys int) {
	l := new(limit.Limit)
	for i := range keys {
		table.Record(&Denial{Limit: l, Key: fmt.Sprint(prefix, i)}, Request{})
	}
}

func TestATableDropsNothingUntilItIsFull(t *testing.T) {
	table := NewTable(time.Now())
	for round := range 2 { // the second round uses the room that the first has freed
		deny(table, fmt.Sprint(round, "-"), 10_000)
		deny(table, fmt.Sprint(round, "-"), 10_000)
		kept := 0
		for r := range table.rows() {
			if r.count.Load() == 2 {
				kept++
			}
			table.remove(r)
		}
		if kept != 10_000 || table.dropped.Load() > 0 {
			t.Fatalf("%d of 10,000 rows have both denials, and %d denials were dropped", kept, table.dropped.Load())
		}
	}
}

func serviceWith(peers ...gossip.Member) *Service {
	return New(Config{
		Table: NewTable(time.Now()), Now: time.Now,
		Limits:  func() *limit.InForce { return nil },
		Members: func() []gossip.Member { return peers },
		Reaches: func(string) bool { return true },
		Call: func(context.Context, gossip.Member, gossip.Method, []byte) ([]byte, error) {
			return msgpack.Marshal(api.Denials{Denials: []api.Denial{{Key: "ann"}}})
		},
	})
}

func TestTheRecordsReachBackAnHourAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serviceWith()
		time.Sleep(3 * time.Hour)
		if got := s.Cluster(t.Context(), Query{}).Since; time.Since(got) != time.Hour {
			t.Errorf("at %v, the records begin at %v", time.Now(), got)
		}
	})
}

func TestTheRecordsBeginWhenAMemberHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serviceWith(gossip.Member{Node: "gone"})
		time.Sleep(time.Hour)
		s.Cluster(t.Context(), Query{})
		s.cfg.Members = func() []gossip.Member { return nil }
		if got := s.Cluster(t.Context(), Query{}).Since; !got.Equal(time.Now()) {
			t.Errorf("at %v, the records begin at %v", time.Now(), got)
		}
	})
}
