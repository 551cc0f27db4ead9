package client

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
)

func lineFor(key, tenant string, rank int) lineID { return lineID{tenantID{tenant, rank}, key} }

// newFullBench returns a bench whose only permit for a wait is taken.
func newFullBench() *bench {
	b := newBench(1)
	b.arriveAt(lineFor("other", "", normalRank), 1, time.Hour)
	return b
}

func expectStates(t *testing.T, jobs []*queuedJob, want ...jobState) {
	t.Helper()
	var got []jobState
	for _, j := range jobs {
		got = append(got, j.state)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the states are %v, want %v", got, want)
	}
}

func TestEachOf10000KeysIsProbedOnceWithinMaxWaits(t *testing.T) {
	b := newBench(96)
	for key := range 10_000 {
		b.arriveAt(lineFor(fmt.Sprint(key), "", normalRank), 1, time.Hour)
	}
	urgent := b.arriveAt(lineFor("urgent", "", normalRank), 1, time.Minute)
	if b.firstOpen != 56 || b.probing != 40 {
		t.Fatal(b.firstOpen, "waits and", b.probing, "probes are open")
	}
	b.remove(b.jobs[56], true)
	expectStates(t, []*queuedJob{urgent}, jobProbing)
	if probes := b.denyProbes(30 * time.Minute); probes != 10_000-56 {
		t.Error(probes, "probes")
	}
	if _, wait := b.check(b.jobs[57], b.now); wait != 200*time.Second {
		t.Error("a key is probed again after", wait)
	}
}

func TestProbesFollowRetryAfterOnlyWhileItShrinks(t *testing.T) {
	b := newFullBench()
	j := b.arriveAt(lineFor("k", "", normalRank), 1, time.Hour)
	const ms = time.Millisecond
	for _, step := range [][2]time.Duration{{time.Minute, longestHold}, {10 * ms, 10 * ms}, {10 * ms, 2 * recheckEvery}, {ms, ms}} {
		b.denyProbes(step[0])
		_, wait := b.check(j, b.now)
		if wait != step[1] {
			t.Fatalf("after a Retry-After of %v, the job waits for %v, want %v", step[0], wait, step[1])
		}
		b.now = b.now.Add(wait)
		b.check(j, b.now)
	}
	b.denyProbes(time.Minute)
	b.settled(lineFor("k", "another tenant", lowRank), nil, b.now)
	expectStates(t, b.jobs[1:], jobProbing)
}

func TestOnlyAJobThatCouldBeNextIsProbed(t *testing.T) {
	b := newBench(1)
	b.arriveAt(lineFor("k", "open", normalRank), 5, time.Hour)
	b.arriveAt(lineFor("k", "low", lowRank), 1, time.Hour)
	b.arriveAt(lineFor("k", "equal", normalRank), 5, time.Hour)
	expectStates(t, b.jobs, jobPermitted, jobHeld, jobHeld)
	b.arriveAt(lineFor("k", "cheaper", normalRank), 1, time.Hour)
	expectStates(t, b.jobs, jobPermitted, jobHeld, jobHeld, jobProbing)
}

func TestAnOverdueJobGetsTheDenialOfTheJobAhead(t *testing.T) {
	for retryAfter, want := range map[time.Duration][]jobState{
		time.Second: {jobHeld, jobEnded, jobEnded},
		time.Hour:   {jobEnded, jobEnded, jobProbing}, // the first job will hardly be granted, so the cheaper one may try
	} {
		b := newFullBench()
		first := b.arriveAt(lineFor("k", "", highRank), 5, time.Minute)
		b.denyProbes(time.Minute)
		equal := b.arriveAt(lineFor("k", "", highRank), 5, 0)
		b.arriveAt(lineFor("k", "", lowRank), 1, 0)
		expectStates(t, b.jobs[1:], jobProbing, jobHeld, jobHeld)
		denial := denialFor(retryAfter)
		b.postpone(first, b.now, denial)
		expectStates(t, b.jobs[1:], want...)
		if equal.denial != denial {
			t.Error("the job has ended with", equal.denial)
		}
	}
}

func TestAnOutageEndsAllOverdueJobs(t *testing.T) {
	b := newFullBench()
	for key, maxWait := range []time.Duration{0, 0, 0, time.Hour} {
		b.arriveAt(lineFor(fmt.Sprint(key), "", normalRank), 1, maxWait)
	}
	b.denyOverdue(denialFor(time.Second))
	expectStates(t, b.jobs[1:], jobProbing, jobEnded, jobEnded, jobHeld)
	if len(b.overdue) != 0 {
		t.Error(b.overdue)
	}
}

func TestSmallJobsPassALargeOneOnlyUntilItsTurn(t *testing.T) {
	b := newFullBench()
	b.arriveAt(lineFor("k", "acme", normalRank), 9, time.Hour)
	b.denyProbes(time.Minute)
	passed := 0
	for range 20 {
		if j := b.arriveAt(lineFor("k", "globex", normalRank), 1, time.Hour); j.state == jobProbing {
			b.remove(j, true)
			passed++
		}
	}
	if passed != 8 {
		t.Error(passed, "jobs have passed")
	}
}

func TestALineThatHoldsBackBlocksNoProbe(t *testing.T) {
	b := newFullBench()
	b.retry(b.arriveAt(lineFor("k", "acme", highRank), 1, time.Hour), b.now, time.Second, outcome{})
	b.arriveAt(lineFor("k", "globex", normalRank), 1, time.Hour)
	expectStates(t, b.jobs[1:], jobHeld, jobProbing)
}

func TestDoubtfulJobsTakeTurnsOnTheSparePlaces(t *testing.T) {
	b := newBench(4)
	for key := range 4 {
		b.arriveAt(lineFor(fmt.Sprint(key), "", normalRank), 1, time.Minute)
	}
	b.denyProbes(time.Hour)
	expectStates(t, b.jobs[2:], jobPermitted, jobHeld)
	b.remove(b.jobs[2], false)
	expectStates(t, b.jobs[3:], jobPermitted)
}

func TestASettlementResumesJobsThatShareAKey(t *testing.T) {
	b := newFullBench()
	jobOf := func(org, user string) *queuedJob {
		r := Request{Limit: "group", Keys: map[string]string{"org": org, "user": user}, Queue: &api.Queue{Limit: "slots"}}
		return newQueuedJob(r, b.now.Add(time.Hour))
	}
	for i, org := range []string{"globex", "initech", "acme", "acme"} {
		b.jobs = append(b.jobs, jobOf(org, fmt.Sprint(i)))
		b.add(b.jobs[i+1])
	}
	b.denyProbes(time.Second)
	ended := jobOf("acme", "alice")
	b.settled(ended.id, ended.shares, b.now)
	for _, next := range b.jobs[3:] {
		expectStates(t, b.jobs[1:3], jobProbing, jobHeld) // the oldest job, in case the limit is global
		b.postpone(b.jobs[1], b.now, denialFor(time.Second))
		expectStates(t, []*queuedJob{next}, jobProbing)
		b.remove(next, true)
	}
	b.remove(b.jobs[1], false)
	b.remove(b.jobs[2], false)
	if len(b.sharing) != 0 {
		t.Error(b.sharing)
	}
}

// crowd adds a job for each of that many new keys, and denies their probes.
func (b *bench) crowd(keys, rank int, retryAfter time.Duration) {
	for range keys {
		b.arriveAt(lineFor(fmt.Sprint(len(b.jobs)), "", rank), 1, time.Hour)
	}
	b.denyProbes(retryAfter)
}

func TestNoPriorityShutsOutAnother(t *testing.T) {
	for ranks, want := range map[[3]int][3]int{
		{highRank, normalRank, lowRank}: {64, 68, 72},
		{normalRank, lowRank, highRank}: {56, 60, 64},
	} {
		b := newBench(96)
		for i, rank := range ranks {
			b.crowd(70, rank, time.Minute)
			b.remove(b.jobs[70*i], true) // the permit is used again
			if got := len(b.permitted()); got != want[i] {
				t.Errorf("after the ranks %v, %d waits are open, want %d", ranks[:i+1], got, want[i])
			}
		}
	}
}

func TestAJobJoinsTheNodesQueueBeforeItsRefill(t *testing.T) {
	for _, keys := range []int{70, 500} {
		b := newBench(96)
		for rank := range priorities {
			b.crowd(keys, rank, time.Minute)
		}
		for rank := range priorities {
			b.crowd(1, rank, time.Second)
		}
		expectStates(t, b.jobs[3*keys:], jobPermitted, jobPermitted, jobPermitted)
	}
}

func TestJobsNearTheirRefillLeavePermitsForDoubtfulAndUrgentOnes(t *testing.T) {
	b := newBench(96)
	b.crowd(70, normalRank, time.Second)
	b.crowd(70, normalRank, 2*time.Hour)
	b.crowd(70, highRank, time.Minute)
	var got [3]int
	for _, i := range b.permitted() {
		got[i/70]++
	}
	if got != [3]int{60, 4, 8} {
		t.Error("the open waits are", got)
	}
}
