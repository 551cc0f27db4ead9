package memory

import (
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

var allTables = []Table{flood, logins, steady, keys, Ratings}

// restarted returns a node that loads the data of n in a random order, and recalls its history.
func (n *node) restarted(t *testing.T, random *rand.Rand) *node {
	next := &node{NewBudget(1<<30, nil), Sizes{Tables: map[Table]int64{}, IsStarting: true}, n.now}
	saved := n.SaveState()
	if err := next.LoadState(saved); err != nil {
		t.Fatal(err)
	}
	for _, i := range random.Perm(len(allTables)) {
		next.sizes.Tables[allTables[i]] = n.sizes.Tables[allTables[i]]
		next.wait(time.Second)
	}
	if string(next.SaveState()) != string(saved) {
		t.Fatalf("a crash during the start would leave %s instead of %s", next.SaveState(), saved)
	}
	next.sizes.IsStarting = false
	next.wait(time.Second)
	return next
}

// A node that restarts at random gives each table the room that it gets on one that keeps running.
func TestRestartsChangeNoTablesRoom(t *testing.T) {
	seeds.Run(t, 50, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		running, restarting := newNode(nil), newNode(nil)
		for range 30 {
			table, bytes := allTables[random.IntN(len(allTables))], random.Int64N(1500)
			shrinks := random.IntN(8) == 0
			for _, n := range []*node{running, restarting} {
				if shrinks {
					n.sizes.Tables[table] /= 2
					n.wait(time.Second)
				}
				for i := int64(0); i < bytes && n.Admits(table); i += 10 {
					warned := n.Usage().IsHigh()
					wasOpen := n.Shortage() == nil
					n.add(table, 10)
					if wasOpen && n.Shortage() != nil && !warned {
						t.Fatalf("%s has filled the node without a warning", table)
					}
				}
			}
			restarting = restarting.restarted(t, random)
			for table, want := range running.sizes.Tables {
				if got := restarting.sizes.Tables[table]; max(got-want, want-got) > 20 { // a step, and the rounding of the file
					t.Fatalf("%s has %d units, but %d without restarts", table, got, want)
				}
			}
			restarting.sizes.Tables = maps.Clone(running.sizes.Tables)
		}
	})
}

func TestOnlyAPeerWithTheSameLimitReplacesAHistory(t *testing.T) {
	b := NewBudget(1<<30, nil)
	for _, c := range []struct{ state, want string }{
		{`{"max_memory":1,"tables":[{"name":"a","is_limit":true,"kib":1}]}`, `{"max_memory":1,"tables":[{"name":"a","is_limit":true,"kib":1}]}`},
		{`{"max_memory":2,"tables":null}`, `{"max_memory":1,"tables":[{"name":"a","is_limit":true,"kib":1}]}`},
		{`{"max_memory":1073741824,"tables":[{"name":"b","kib":-1}]}`, `{"max_memory":1,"tables":[{"name":"a","is_limit":true,"kib":1}]}`},
		{`{"max_memory":1073741824,"tables":[{"name":"b","kib":2}]}`, `{"max_memory":1073741824,"tables":[{"name":"b","kib":2}]}`},
	} {
		_, _ = b.Recall([]byte(c.state))
		if got := string(b.SaveState()); got != c.want {
			t.Errorf("after %s, the state is %s", c.state, got)
		}
	}
}

func TestLessMemoryClosesTheLargeTable(t *testing.T) {
	n := newNode(nil)
	n.add(steady, 6000)
	n.add(logins, 600)
	n.judge(n.sizes.times(unit), testThreshold*unit*4/10, n.now)
	if n.Admits(steady) || n.Usage().Grown != steady {
		t.Errorf("the shortage is %+v", n.Shortage())
	}
}
