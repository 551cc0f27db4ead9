package memory

import (
	"fmt"
	"maps"
	"testing"
	"time"
)

const (
	testThreshold = 10_000
	unit          = 1024 // the bytes for which the sizes of these tests stand
)

func (s Sizes) times(factor int64) Sizes {
	s.Tables, s.Spare = maps.Clone(s.Tables), s.Spare*factor
	for t := range s.Tables {
		s.Tables[t] *= factor
	}
	return s
}

// node feeds a Budget with sizes. A byte of a table is a byte of load.
type node struct {
	*Budget
	sizes Sizes
	now   time.Time
}

func newNode(tables map[Table]int64) *node {
	n := &node{NewBudget(0, nil), Sizes{Tables: map[Table]int64{}}, time.Unix(0, 0)}
	maps.Copy(n.sizes.Tables, tables)
	n.wait(time.Second)
	return n
}

func (n *node) wait(d time.Duration) {
	n.now = n.now.Add(d)
	n.judge(n.sizes.times(unit), testThreshold*unit, n.now)
}

// add lets a table grow whether or not it is closed.
func (n *node) add(t Table, bytes int64) {
	for range bytes / 10 {
		n.sizes.Tables[t] += 10
		n.wait(time.Millisecond)
	}
}

// fill lets tables grow together until they are closed, and returns the growth of the first.
func (n *node) fill(tables ...Table) int64 {
	before := n.sizes.Tables[tables[0]]
	for grows := true; grows; {
		grows = false
		for _, t := range tables {
			if n.Admits(t) {
				n.add(t, 10)
				grows = true
			}
		}
	}
	return n.sizes.Tables[tables[0]] - before
}

func (n *node) load() float64 { return float64(n.sizes.total(testThreshold)) / testThreshold }

var flood, logins, steady, keys = Buckets("flood"), Buckets("logins"), Buckets("steady"), Table{Name: "idempotency keys"}

func TestAFloodClosesOnlyItsLimitAtTheThreshold(t *testing.T) {
	for _, earlier := range []int64{0, 3000, 7500} {
		n := newNode(nil)
		n.add(steady, earlier)
		n.fill(flood)
		if load := n.load(); load < 0.99 || load > 1.02 {
			t.Errorf("beside %d bytes, the flood ends at a load of %.2f", earlier, load)
		}
		othersAreOpen := n.Admits(steady) && n.Admits(Ratings)
		if s := n.Shortage(); s == nil || n.Usage().Grown != flood || len(s.Full) != 1 || !othersAreOpen {
			t.Errorf("beside %d bytes, the shortage is %+v", earlier, s)
		}
	}
}

func TestNothingSpendsTheReserveOfOtherLimits(t *testing.T) {
	for name, spend := range map[string]func(n *node){
		"a flood":                 func(n *node) { n.fill(flood) },
		"a flood of a group":      func(n *node) { n.fill(flood, steady) },
		"copies of a larger peer": func(n *node) { n.add(flood, 5*testThreshold) },
		"a flood of three limits": func(n *node) { n.fill(flood, steady, Buckets("third")) },
		"another table":           func(n *node) { n.add(keys, 3*testThreshold) },
		"subjects":                func(n *node) { n.fill(Ratings) },
		"the space of an earlier flood": func(n *node) {
			n.add(steady, 7000)
			n.add(flood, 6000)
			n.sizes.Spare, n.sizes.Tables[flood] = 6000, 0
			n.wait(time.Second)
		},
	} {
		n := newNode(nil)
		spend(n)
		if room := n.fill(logins); room < testThreshold/12 {
			t.Errorf("%s: another limit gets only %d bytes", name, room)
		}
	}
}

func TestFloodsOfAllLimitsEndWithTheReserve(t *testing.T) {
	inTurn, together := newNode(nil), newNode(nil)
	var limits []Table
	for i := range 30 {
		limits = append(limits, Buckets(fmt.Sprint(i)))
		inTurn.fill(limits[i])
	}
	together.fill(limits...)
	if max(inTurn.load(), together.load()) > reserveEnd+0.02 {
		t.Errorf("the load is %.2f after floods in turn, and %.2f after floods together", inTurn.load(), together.load())
	}
}

func TestARestartClosesNoLargeLimit(t *testing.T) {
	n := newNode(nil)
	n.sizes.IsStarting = true
	n.add(flood, 2700)
	n.add(keys, 3000)
	n.add(steady, 7300)
	n.sizes.IsStarting = false
	if room := n.fill(steady); room < testThreshold/12 {
		t.Errorf("the large limit gets only %d bytes", room)
	}
}

func TestSmallLimitsStayOpenWhenManyFloodsOvershoot(t *testing.T) {
	n := newNode(nil)
	for i := range 6 {
		n.add(Buckets(fmt.Sprint(i)), testThreshold)
	}
	if room := n.fill(logins); room < testThreshold/30 {
		t.Errorf("another limit gets only %d bytes", room)
	}
}

func TestRestartsGiveAFloodLittleMoreRoom(t *testing.T) {
	n := newNode(map[Table]int64{steady: 2000})
	for range 20 {
		n.fill(flood)
		n = newNode(n.sizes.Tables)
	}
	if n.load() > 1.2 || !n.Admits(steady) || n.Usage().Grown != flood {
		t.Errorf("the load is %.2f, and the shortage %+v", n.load(), n.Shortage())
	}
}

func TestAClosedTableAdmitsKnownItemsForAWhile(t *testing.T) {
	n := newNode(nil)
	n.fill(Ratings)
	for n.AdmitsKnown(Ratings) && n.load() < 2 {
		n.add(Ratings, 10)
	}
	if load := n.load(); load < 1.29 || load > 1.31 { // the manual says 30%
		t.Errorf("known items end at a load of %.2f", load)
	}
}

func TestALimitStaysFullForOneSweep(t *testing.T) {
	n := newNode(nil)
	n.fill(flood)
	n.sizes.Tables[flood] /= 2
	n.wait(13 * time.Second)
	if !n.Admits(flood) || !n.IsFull(flood) || n.IsFull(logins) {
		t.Errorf("during the sweep, the shortage is %+v", n.Shortage())
	}
	n.wait(3 * time.Second)
	if s := n.Shortage(); s != nil {
		t.Errorf("afterwards, the shortage is %+v", s)
	}
}

func TestABacklogIsChargedToTheFlood(t *testing.T) {
	n := newNode(map[Table]int64{steady: 4000})
	n.sizes.Lags = []time.Duration{0, 0}
	n.wait(time.Second)
	n.add(flood, 3000)
	n.sizes.Added, n.sizes.Lags = Added{Own: 100, Copied: 6}, []time.Duration{time.Second, time.Second}
	n.add(logins, 10)
	if n.Admits(flood) || !n.Admits(logins) || !n.Admits(steady) {
		t.Errorf("the shortage is %+v", n.Shortage())
	}
}
