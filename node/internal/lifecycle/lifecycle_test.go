package lifecycle

import (
	"testing"
	"time"

	"github.com/openclaw/edge/gossip/protocol"
	"github.com/openclaw/edge/node/api"
)

var (
	began = time.Unix(1e9, 0)

	voter       = Conditions{Majority: true, HasVote: true}
	strictVoter = Conditions{Majority: true, HasVote: true, HasStrict: true}
	newcomer    = Conditions{Majority: true}
	cutOff      = Conditions{HasVote: true, RefillStopped: true}

	complete = Progress{IsLoaded: true, IsSynced: true, Conditions: voter}
)

// in returns a machine that has entered a phase of the start at the time began.
func in(phase Phase) *Machine {
	m := &Machine{Lease: 3 * time.Second, Round: 200 * time.Millisecond}
	m.Load(Stored{HasCopy: true}, Others{Source: protocol.Searching})
	for range phase {
		m.Step(began, complete)
	}
	return m
}

func TestTransitionsOfTheStart(t *testing.T) {
	const never = 0
	for name, c := range map[string]struct {
		from   Phase
		facts  Progress
		want   Transition
		second int // of the transition, with one step a second
	}{
		"a sync does not end the restore": {Restoring, Progress{IsSynced: true, Conditions: voter}, None, never},
		"loaded":                          {Restoring, complete, Loaded, 1},
		"a vote does not end the sync":    {Syncing, Progress{IsLoaded: true, Conditions: voter}, None, never},
		"synced":                          {Syncing, complete, CaughtUp, 1},

		"a voter":                        {AwaitingVote, complete, VoteSettled, 1},
		"a strict voter":                 {AwaitingVote, Progress{Conditions: strictVoter, Prospects: Prospects{HasStrictVote: true}}, VoteSettled, 1},
		"a non-voter":                    {AwaitingVote, Progress{Conditions: Conditions{Majority: true, NeverVotes: true}}, VoteSettled, 1},
		"an older release grants none":   {AwaitingVote, Progress{Conditions: newcomer}, VoteSettled, 3},
		"strict limits have no leader":   {AwaitingVote, Progress{Conditions: strictVoter, Prospects: Prospects{CanGetVote: true}}, VoteSettled, 3},
		"no limit needs a majority":      {AwaitingVote, Progress{Conditions: Conditions{HasVote: true}}, VoteSettled, 3},
		"the vote does not come":         {AwaitingVote, Progress{Conditions: newcomer, Prospects: Prospects{CanGetVote: true}}, VoteTimedOut, 61},
		"the strict vote does not come":  {AwaitingVote, Progress{Conditions: strictVoter, Prospects: Prospects{CanGetStrictVote: true}}, VoteTimedOut, 61},
		"no majority":                    {AwaitingVote, Progress{Conditions: cutOff}, None, never},
		"a serving node waits no longer": {Serving, Progress{Conditions: cutOff}, None, never},
	} {
		m, wantPhase := in(c.from), c.from
		if c.want != None {
			wantPhase++
		}
		if got, second := run(m, began, c.facts); got != c.want || second != c.second || m.Status().Phase() != wantPhase {
			t.Errorf("%s: transition %d after %d s to phase %d, want %d after %d s", name, got, second, m.Status().Phase(), c.want, c.second)
		}
	}
}

// run steps once a second, and returns the first transition within 100 s.
func run(m *Machine, from time.Time, p Progress) (t Transition, second int) {
	for second := 1; second <= 100; second++ {
		if t := m.Step(from.Add(time.Duration(second)*time.Second), p); t != None {
			return t, second
		}
	}
	return None, 0
}

func TestTheWaitForAVoteBeginsAgainWithAMajority(t *testing.T) {
	m := in(AwaitingVote)
	run(m, began, Progress{Conditions: cutOff})
	if s := m.Status(); !s.IsSettled() || s.WaitsFor(cutOff) != Majority || s.WaitsFor(newcomer) != Vote {
		t.Errorf("without a majority: %+v", s)
	}
	if got, second := run(m, began.Add(time.Hour), Progress{Conditions: newcomer, Prospects: Prospects{CanGetVote: true}}); got != VoteTimedOut || second != 62 {
		t.Errorf("transition %d after %d s", got, second)
	}
}

func TestAStopBeginsInAnyPhaseAndLetsTheStartFinish(t *testing.T) {
	for start := range Draining {
		m := in(start)
		for stop := Draining; stop <= Saving; stop++ {
			m.Stop(stop)
			m.Stop(Draining)
			s := m.Status()
			if s.Phase() != stop || s.CaughtUp() != (start >= AwaitingVote) || (s.WaitsFor(voter) == Exit) != (stop >= Leaving) {
				t.Errorf("from phase %d to %d: %+v", start, stop, s)
			}
		}
		for range Serving {
			m.Step(began, complete)
		}
		if s := m.Status(); !s.Reached(Serving) || s.Phase() != Saving {
			t.Errorf("from phase %d: %+v", start, s)
		}
	}
}

func TestReasons(t *testing.T) {
	for _, c := range []struct {
		phase      Phase
		conditions Conditions
		want       Reason
		state      api.State
	}{
		{Restoring, Conditions{ReadsStores: true, IsJoining: true}, Stores, api.Restoring},
		{Syncing, Conditions{IsJoining: true}, Peers, api.Joining},
		{Syncing, Conditions{IsJoining: true, IsHeldBack: true}, Admission, api.Joining},
		{Syncing, Conditions{IsFetching: true, RejectsLimits: true}, PeerData, api.Syncing},
		{Syncing, Conditions{AwaitsJWTKeys: true}, RefillClock, api.Syncing},
		{AwaitingVote, Conditions{NeverVotes: true}, Voters, api.Joining},
		{AwaitingVote, cutOff, FirstMajority, api.Joining},
		{AwaitingVote, newcomer, Vote, api.Joining},
		{AwaitingVote, strictVoter, StrictState, api.Syncing},
		{Serving, Conditions{RejectsLimits: true}, Limits, api.OtherLimits},
		{Serving, Conditions{AwaitsJWTKeys: true}, JWTKeys, api.Syncing},
		{Serving, cutOff, Majority, api.NoMajority},
		{Serving, Conditions{IsHeldBack: true}, Nothing, api.Ready},
	} {
		if got := in(c.phase).Status().WaitsFor(c.conditions); got != c.want || got.State() != c.state {
			t.Errorf("%+v: reason %d, state %s", c, got, got.State())
		}
	}
}
