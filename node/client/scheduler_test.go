package client

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

const highRank, normalRank, lowRank = 0, 1, 2

// bench holds a scheduler, its jobs, and a fake clock that the test sets.
type bench struct {
	*scheduler
	now  time.Time
	jobs []*queuedJob
}

func newBench(permits int) *bench {
	return &bench{scheduler: newScheduler(permits), now: time.Unix(1e9, 0)}
}

// arrive adds jobs that can wait for an hour, and returns them.
func (b *bench) arrive(count int, tenant string, rank int, cost float64) []*queuedJob {
	for range count {
		b.arriveAt(lineID{tenant: tenantID{tenant, rank}}, cost, time.Hour)
	}
	return b.jobs[len(b.jobs)-count:]
}

func (b *bench) arriveAt(id lineID, cost float64, maxWait time.Duration) *queuedJob {
	j := &queuedJob{id: id, cost: cost, deadline: b.now.Add(maxWait)}
	b.add(j)
	b.check(j, b.now)
	b.jobs = append(b.jobs, j)
	return j
}

func denialFor(retryAfter time.Duration) outcome {
	d := new(Decision)
	d.RetryAfterMS = retryAfter.Milliseconds()
	return outcome{Decision: d}
}

// denyProbes denies probes until none is due, and returns their number.
func (b *bench) denyProbes(retryAfter time.Duration) (count int) {
	for b.probing > 0 {
		for _, j := range b.jobs {
			if j.state == jobProbing {
				b.postpone(j, b.now, denialFor(retryAfter))
				count++
			}
		}
	}
	return count
}

// permitted returns the indexes in b.jobs of the jobs that the scheduler has allowed to open a wait.
func (b *bench) permitted() (positions []int) {
	for i, j := range b.jobs {
		if j.state == jobPermitted {
			positions = append(positions, i)
		}
	}
	return positions
}

func TestEachPriorityLeavesPermitsForTheNext(t *testing.T) {
	for permits, want := range map[int][3][2]int{96: {{16, 48}, {24, 56}, {28, 64}}, 3: {{0, 1}, {0, 1}, {0, 2}}, 1: {{0, 1}, {0, 1}, {0, 1}}} {
		for i, rank := range []int{lowRank, normalRank, highRank} {
			b := newBench(permits)
			b.arrive(100, "", rank, 1)
			for tenant := range 100 {
				b.arrive(1, fmt.Sprint(tenant), rank, 1)
			}
			if got := [2]int{b.furtherOpen, b.firstOpen}; got != want[i] {
				t.Errorf("rank %d has %v of %d permits, want %v", rank, got, permits, want[i])
			}
		}
	}
}

func TestALineAsksAgainBeforeALongRetryAfter(t *testing.T) {
	b := newBench(96)
	j := b.arrive(1, "acme", normalRank, 1)[0]
	b.retry(j, b.now, 30*time.Minute, outcome{})
	_, wait := b.check(j, b.now)
	if state, _ := b.check(j, b.now.Add(wait)); wait != 5*time.Second || state != jobPermitted {
		t.Errorf("after %v, the job has the state %v", wait, state)
	}
}

func TestTenantsShareAPermitByCost(t *testing.T) {
	b := newBench(1)
	b.arrive(100, "small", normalRank, 1)
	b.arrive(100, "large", normalRank, 10)
	served := map[string]float64{}
	for turn := range 80 {
		if turn == 55 {
			b.arrive(100, "late", normalRank, 1)
		}
		b.denyProbes(time.Second)
		j := b.jobs[b.permitted()[0]]
		served[j.id.tenant.name] += j.cost
		b.remove(j, true)
	}
	if got := fmt.Sprint(served); got != "map[large:70 late:11 small:62]" {
		t.Error(got)
	}
}

func TestADeniedLineSendsOnlyItsFirstJob(t *testing.T) {
	b := newBench(96)
	jobs := b.arrive(3, "acme", normalRank, 1)
	expect := func(when string, want ...int) {
		if got := b.permitted(); !slices.Equal(got, want) {
			t.Fatalf("%s, the jobs %v have permits, want %v", when, got, want)
		}
	}
	for _, j := range slices.Backward(jobs) {
		b.retry(j, b.now, time.Second, outcome{})
	}
	b.arrive(1, "globex", normalRank, 1)
	expect("after the denials", 3)
	b.now = b.now.Add(time.Second)
	b.check(jobs[0], b.now)
	expect("after Retry-After", 0, 3)
	b.retry(jobs[0], b.now, time.Second, outcome{})
	b.settled(lineID{tenant: tenantID{"acme", lowRank}}, nil, b.now)
	expect("after a settlement", 0, 3)
	b.retry(jobs[0], b.now, time.Second, outcome{})
	if _, wait := b.check(jobs[0], b.now); wait != quickestRetry {
		t.Error("while the settlement travels, the line waits for", wait)
	}
}

func TestManyHeldJobsLeaveNothingBehind(t *testing.T) {
	b := newBench(96)
	b.arrive(50_000, "", normalRank, 1)
	for tenant := range 50_000 {
		b.arrive(1, fmt.Sprint(tenant), normalRank, 1)
	}
	for _, j := range b.jobs {
		b.remove(j, false)
	}
	if len(b.buckets)+len(b.lines)+len(b.tenants)+b.firstOpen+b.furtherOpen+b.probing != 0 {
		t.Error(len(b.buckets), len(b.lines), len(b.tenants), b.firstOpen, b.furtherOpen, b.probing)
	}
}
