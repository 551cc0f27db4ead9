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
		"a copy needs no other source":   {Stored{HasCopy: true, ReadsShared: true, Unread: "Redis"}, protocol.Delivering, HasData},
		"a peer replaces a hung store":   {Stored{ReadsShared: true, Unread: "Redis"}, protocol.Delivered, HasData},
		"empty peers replace no store":   {Stored{ReadsShared: true, Unread: "Redis"}, protocol.NotNeeded, Loading},
		"a store replaces no peer":       {Stored{HasValues: true}, protocol.Delivering, Loading},
		"peers may still be found":       {Stored{}, protocol.Searching, Loading},
		"nothing arrives":                {Stored{}, protocol.Stalled, Stalled},
		"dead peers":                     {Stored{}, protocol.Unreachable, NoSource},
		"a store that was given up":      {Stored{Unread: "Redis"}, protocol.NotNeeded, NoSource},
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
	current := func(p Others) Others {
		p.HasSynced, p.HasMajority = true, true
		return p
	}
	silent, none := current(Others{Source: protocol.Unreachable}), current(Others{Source: protocol.NotNeeded})
	unmet := current(Others{Source: protocol.NotNeeded, LacksVoters: true})
	peerLacks := current(Others{Source: protocol.NotNeeded, Unread: 2})
	alone := current(Others{Source: protocol.Unreachable, ReachesAll: true, IsSearching: true, MissesSeeds: true})
	for name, c := range map[string]struct {
		stored Stored
		peers  Others
		want   Gap
	}{
		"a store is down":                 {Stored{Unread: "Redis"}, none, Gap{Stores: "Redis"}},
		"a peer has read it":              {Stored{Unread: "Redis"}, current(Others{Source: protocol.Delivered}), Gap{}},
		"a copy needs no store":           {Stored{Unread: "Redis", HasCopy: true}, none, Gap{}},
		"it is read, or not configured":   {Stored{}, none, Gap{}},
		"a peer lacks another store":      {Stored{Former: 1}, peerLacks, Gap{PeerStore: true}},
		"this node has given that one up": {Stored{Former: 2}, peerLacks, Gap{}},
		"a member is down":                {Stored{}, silent, Gap{Members: true}},
		"a store stands in for it":        {Stored{HasValues: true}, silent, Gap{}},
		"but not for a majority":          {Stored{HasValues: true}, Others{Source: protocol.Unreachable, HasSynced: true}, Gap{Members: true}},
		"it was replaced":                 {Stored{}, current(Others{Source: protocol.Unreachable, ReachesAll: true}), Gap{}},
		"a copy has missed changes":       {Stored{HasCopy: true}, Others{Source: protocol.NotNeeded, AwaitsSync: true}, Gap{Members: true}},
		"a minority cannot supply them":   {Stored{HasCopy: true}, Others{Source: protocol.Delivered, HasSynced: true}, Gap{Members: true}},
		"no join address has answered":    {Stored{HasCopy: true}, alone, Gap{Unmet: true}},
		"a voter has never joined":        {Stored{}, unmet, Gap{Unmet: true}},
		"an empty store stands in":        {Stored{IsShared: true}, unmet, Gap{}},
		"so does a backup":                {Stored{HasBackup: true}, unmet, Gap{}},
		"voters are being added":          {Stored{}, current(Others{Source: protocol.Delivered, LacksVoters: true}), Gap{}},
	} {
		var m Machine
		m.Load(Stored{Unread: "Redis"}, Others{Source: protocol.Unreachable})
		m.Load(c.stored, c.peers)
		got := m.Status().Gap()
		if cause, remedy := got.Explain(); got != c.want || got.Exists() != (cause != "" && remedy != "") {
			t.Errorf("%s: the gap is %+v (%q, %q), want %+v", name, got, cause, remedy, c.want)
		}
		lacksSource := c.want.Stores != "" || c.peers.Unread != 0 || c.want.Unmet && !c.stored.HasCopy
		if offer := m.Status().Offers(c.stored, c.peers); lacksSource && offer != protocol.UnreadData {
			t.Errorf("%s: the node offers %d", name, offer)
		}
	}
}

func TestAPartitionLeavesARunningNodeComplete(t *testing.T) {
	var m Machine
	m.Load(Stored{HasCopy: true}, Others{Source: protocol.Delivered, HasSynced: true, HasMajority: true})
	m.Load(Stored{HasCopy: true}, Others{Source: protocol.Delivered, HasSynced: true})
	if gap := m.Status().Gap(); gap.Exists() {
		t.Errorf("the gap is %+v", gap)
	}
}
