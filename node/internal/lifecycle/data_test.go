package lifecycle

import (
	"testing"

	"github.com/openclaw/edge/gossip/protocol"
)

func TestDataFollowsItsSources(t *testing.T) {
	for name, c := range map[string]struct {
		stored Stored
		peers  protocol.Source
		want   Data
	}{
		"the disk comes first":           {Stored{ReadsDisk: true}, protocol.Delivered, Loading},
		"a stuck disk":                   {Stored{ReadsDisk: true, IsDiskStuck: true}, protocol.Delivered, Stalled},
		"a copy needs no other source":   {Stored{HasCopy: true, ReadsShared: true, LacksStore: true}, protocol.Delivering, HasData},
		"a peer replaces a hung store":   {Stored{ReadsShared: true, LacksStore: true}, protocol.Delivered, HasData},
		"empty peers replace no store":   {Stored{ReadsShared: true, LacksStore: true}, protocol.NotNeeded, Loading},
		"a store replaces no peer":       {Stored{HasValues: true}, protocol.Delivering, Loading},
		"peers may still be found":       {Stored{}, protocol.Searching, Loading},
		"nothing arrives":                {Stored{}, protocol.Stalled, Stalled},
		"dead peers":                     {Stored{}, protocol.Unreachable, NoSource},
		"a store that was given up":      {Stored{LacksStore: true}, protocol.NotNeeded, NoSource},
		"a new cluster has all its data": {Stored{}, protocol.NotNeeded, HasData},
	} {
		m := &Machine{status: Status{start: Serving}}
		m.Load(c.stored, Others{Source: c.peers})
		isReady := m.Status().WaitsFor(voter) == Nothing
		if got := m.Status().Data(); got != c.want || isReady != (c.want == NoSource || c.want == HasData) {
			t.Errorf("%s: %d, ready: %v; want %d", name, got, isReady, c.want)
		}
	}
}

func TestOnlyANodeThatNeverHadItsDataLoadsAgain(t *testing.T) {
	for first, want := range map[protocol.Source]Data{protocol.Unreachable: Loading, protocol.NotNeeded: HasData} {
		var m Machine
		m.Load(Stored{}, Others{Source: first})
		m.Load(Stored{}, Others{Source: protocol.Delivering})
		if got := m.Status().Data(); got != want {
			t.Errorf("after source %d: %d, want %d", first, got, want)
		}
	}
}

func TestAFounderLoadsIfItsFormerClusterFindsIt(t *testing.T) {
	var m Machine
	m.Load(Stored{}, Others{Source: protocol.NotNeeded, IsSearching: true})
	alone := m.Status()
	m.Load(Stored{}, Others{Source: protocol.Delivering})
	if alone.Data() != HasData || alone.Offers(Stored{}, Others{}) != protocol.NoData || m.Status().Data() != Loading {
		t.Errorf("alone: %+v, then: %+v", alone, m.Status())
	}
}

func TestAGapLastsUntilItsSourceIsReadOrGone(t *testing.T) {
	silent, none := Others{Source: protocol.Unreachable}, Others{Source: protocol.NotNeeded}
	for name, c := range map[string]struct {
		stored Stored
		peers  Others
		want   Gap
	}{
		"a store is down":                {Stored{LacksStore: true}, none, UnreadStore},
		"a peer has read it":             {Stored{LacksStore: true}, Others{Source: protocol.Delivered}, NoGap},
		"it is read, or not configured":  {Stored{}, none, NoGap},
		"a member is down":               {Stored{}, silent, UnreadMembers},
		"a store stands in for it":       {Stored{HasValues: true}, silent, NoGap},
		"only a join address is missing": {Stored{}, Others{Source: protocol.Unreachable, HasMetAll: true}, NoGap},
		"a voter has never joined":       {Stored{}, Others{Source: protocol.NotNeeded, LacksVoters: true}, UnmetVoters},
		"an empty store stands in":       {Stored{IsShared: true}, Others{Source: protocol.NotNeeded, LacksVoters: true}, NoGap},
		"voters are being added":         {Stored{}, Others{Source: protocol.Delivered, LacksVoters: true}, NoGap},
	} {
		var m Machine
		m.Load(Stored{LacksStore: true}, silent)
		m.Load(c.stored, c.peers)
		if got := m.Status().Gap(); got != c.want {
			t.Errorf("%s: the gap is %d, want %d", name, got, c.want)
		}
		if offer := m.Status().Offers(c.stored, c.peers); (c.want == UnreadStore || c.want == UnmetVoters) && offer != protocol.UnreadData {
			t.Errorf("%s: the node offers %d", name, offer)
		}
	}
}
