package agreement

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// member is a node with one peer, edge-2.
type member struct {
	*Agreement
	inForce *crdt.Set
	view    gossip.View
}

// No real setting needs a version, so the tests pretend that these two do.
const (
	longListSince = gossip.Version + 1 // ten or more exempt networks
	stepsSince    = gossip.Version + 2 // several lockout durations
)

func neededVersion(set *crdt.Set) int {
	switch d := &set.Limits[0]; {
	case len(d.LockoutMore) > 0:
		return stepsSince
	case len(d.Exempt) >= 10:
		return longListSince
	}
	return 0
}

var (
	olderPeer  = gossip.Member{Node: "edge-2", Version: gossip.Version}
	heardPeer  = gossip.Member{Node: "edge-2", HeardAt: time.Unix(1, 0)} // its announcement has not arrived
	silentPeer = gossip.Member{Node: "edge-2"}
	newPeer    = gossip.Member{Node: "edge-2", Version: longListSince}
)

func start(file *crdt.Set, peer gossip.Member) *member {
	m := &member{inForce: file, view: gossip.View{Self: "edge-1", Phase: gossip.Synced, Members: []gossip.Member{peer, {Node: "edge-1"}}}}
	m.Agreement = New(Config{
		Apply:   func(set *crdt.Set) error { m.inForce = set; return nil },
		InForce: func() *crdt.Set { return m.inForce },
		View:    func() *gossip.View { return &m.view },
		Log:     slog.New(slog.DiscardHandler),

		needsVersion: neededVersion,
	}, file)
	return m
}

// setWith returns a set with the given number of exempt networks. With ten, the set needs
// longListSince.
func setWith(t *testing.T, version uint64, networks int) *crdt.Set {
	t.Helper()
	exempt := slices.Repeat([]netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, networks)
	set, err := crdt.NewSet(0, version, []crdt.Definition{{Name: "a", Capacity: crdt.Token, Window: crdt.Day, MaxBuckets: 1, Settings: crdt.Settings{Exempt: exempt}}})
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func TestAReloadWithANewSettingNeedsUpgradedMembers(t *testing.T) {
	for _, peer := range []gossip.Member{olderPeer, heardPeer, silentPeer} {
		m := start(setWith(t, 1, 1), peer)
		for _, force := range []bool{false, true} {
			if err := m.Replace(setWith(t, 2, 10).Limits, 2, force); err == nil || !strings.Contains(err.Error(), "edge-2") || neededVersion(m.inForce) > 0 {
				t.Errorf("%+v, force %v: %v", peer, force, err)
			}
		}
		m.view.Members[0] = newPeer
		if err := m.Replace(setWith(t, 2, 10).Limits, 2, false); err != nil || m.ForPeer(longListSince) == nil || m.ForPeer(olderPeer.Version) != nil {
			t.Errorf("after the upgrade: %v, or the set goes to the wrong peers", err)
		}
		m.view.Members[0] = peer
		if err := m.Replace(setWith(t, 3, 11).Limits, 3, false); err != nil {
			t.Errorf("the setting is in use already: %v", err)
		}
	}
}

func TestAFileWithANewSettingWaitsForOlderMembers(t *testing.T) {
	file, cluster := setWith(t, 2, 10), setWith(t, 1, 1)
	m := start(file, olderPeer)
	for range 2 * maxReviews {
		m.reviewMembers()
	}
	if m.ForPeer(longListSince) != nil {
		t.Error("the file is sent to upgraded peers")
	}
	m.Follow(cluster)
	if m.inForce != cluster {
		t.Error("the cluster's limits are not in force")
	}
	m.view.Members[0] = newPeer
	m.Changed()
	m.reviewMembers()
	if m.ForPeer(longListSince) != file || !m.Changed() {
		t.Error("the file is not published after the upgrade")
	}
}

func TestAFileWithANewSettingWaitsBrieflyForSilentMembers(t *testing.T) {
	file := setWith(t, 2, 10)
	m := start(file, silentPeer)
	m.Follow(setWith(t, 1, 1))
	for range maxReviews {
		m.reviewMembers()
		if m.inForce != file || m.ForPeer(longListSince) != nil {
			t.Fatal("the file was replaced or published")
		}
	}
	m.reviewMembers()
	if m.ForPeer(longListSince) != file {
		t.Error("the file is not published")
	}
}

func TestAnOlderMemberDoesNotRevertANewSetting(t *testing.T) {
	file := setWith(t, 2, 10)
	m := start(file, olderPeer)
	for _, set := range []*crdt.Set{setWith(t, 1, 1), setWith(t, 2, 10), setWith(t, 1, 1)} {
		m.Follow(set)
	}
	if m.inForce.Edition != file.Edition || m.ForPeer(longListSince) == nil {
		t.Errorf("version %d is in force, or it is withheld", m.inForce.Edition.Version())
	}
}

func TestAMemberOfUnknownVersionIsNotOlder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		announces := time.Now().Add(time.Second)
		joining := func(file *crdt.Set) *member {
			m := start(file, olderPeer) // its earlier run had that version
			m.VersionKnown = func(gossip.Member) bool { return false }
			m.View = func() *gossip.View {
				if time.Now().After(announces) {
					m.view.Members[0] = newPeer
				}
				return &m.view
			}
			return m
		}
		m := joining(setWith(t, 2, 10))
		m.Follow(setWith(t, 1, 1))
		if neededVersion(m.inForce) == 0 {
			t.Error("a starting node gave up its file")
		}
		if err := joining(setWith(t, 1, 1)).Replace(setWith(t, 2, 10).Limits, 2, false); err != nil {
			t.Errorf("a reload did not wait: %v", err)
		}
	})
}

// escalating returns a set with a setting that needs stepsSince.
func escalating(t *testing.T, version uint64) *crdt.Set {
	t.Helper()
	d := crdt.Definition{Name: "a", Capacity: crdt.Token, Window: crdt.Day, MaxBuckets: 1, Lockout: time.Minute, LockoutMore: []time.Duration{time.Hour}}
	set, err := crdt.NewSet(0, version, []crdt.Definition{d})
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func TestASecondNewSettingNeedsMembersThatEnforceIt(t *testing.T) {
	first := setWith(t, 1, 10)
	m := start(first, newPeer)
	m.reviewMembers()
	if err := m.Replace(escalating(t, 2).Limits, 2, true); err == nil || !strings.Contains(err.Error(), "upgrade edge-2") || m.inForce != first {
		t.Errorf("with an older member: %v", err)
	}
	m.view.Members[0].Version = stepsSince
	if err := m.Replace(escalating(t, 2).Limits, 2, false); err != nil || m.ForPeer(stepsSince) == nil || m.ForPeer(longListSince) != nil {
		t.Errorf("after the upgrade: %v, or the set goes to the wrong peers", err)
	}
}

func TestAFileWithASecondNewSettingWaits(t *testing.T) {
	file, cluster := escalating(t, 2), setWith(t, 1, 10)
	m := start(file, newPeer)
	m.reviewMembers()
	if m.ForPeer(stepsSince) != nil {
		t.Error("the file is sent to upgraded peers")
	}
	m.Follow(cluster)
	if m.inForce != cluster || m.ForPeer(longListSince) != cluster {
		t.Error("the cluster's limits are not in force, or are not passed on")
	}
	m.view.Members[0].Version = stepsSince
	m.reviewMembers()
	if m.ForPeer(stepsSince) != file {
		t.Error("the file is not published after the upgrade")
	}
}

func TestARejectedReloadDoesNotPublishAWithheldFile(t *testing.T) {
	m := start(escalating(t, 2), newPeer)
	if err := m.Replace(setWith(t, 1, 1).Limits, 1, false); err == nil {
		t.Fatal("a lower version was accepted")
	}
	m.reviewMembers()
	if m.ForPeer(stepsSince) != nil {
		t.Error("the file is sent to upgraded peers")
	}
}

func TestPresentSettingsNeedNoVersion(t *testing.T) {
	m := start(setWith(t, 1, 1), silentPeer)
	m.needsVersion = nil
	if err := m.Replace(escalating(t, 2).Limits, 2, false); err != nil || m.ForPeer(0) != m.inForce {
		t.Errorf("the reload fails (%v), or a peer of unknown version does not get the limits", err)
	}
}
