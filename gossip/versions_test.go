package gossip_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
)

func withRosterIn(dir string) func(*gossip.Config) {
	return func(cfg *gossip.Config) { cfg.RosterFile = filepath.Join(dir, cfg.Node) }
}

func TestVersionOfDownMemberSurvivesRestart(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
		a, b := ns[0], ns[1]
		time.Sleep(time.Second)
		c.crash(b)
		c.crash(a)
		a = c.start(address(0), c.config(0))
		<-a.Started()
		if got := a.member("b").Version; got != gossip.Version {
			t.Errorf("version %d, want %d", got, gossip.Version)
		}
	}, withRosterIn(t.TempDir()))
}

func TestNewcomerLearnsVersionOfDownMember(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
		c.crash(ns[1])
		c.until(time.Minute, "memberlist gives up on b", func() bool { return ns[0].Alive() == 1 })
		newcomer := c.start(address(2), c.config(2))
		c.until(time.Minute, "the newcomer knows the version of b", func() bool { return newcomer.member("b").Version == gossip.Version })
	})
}

func TestRolledBackMemberShowsItsLowerVersion(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
		a := ns[0]
		a.Announce(a.member("b"), gossip.Version+1)
		c.crash(ns[1])
		c.until(time.Minute, "b shows the later version", func() bool { return a.member("b").Version == gossip.Version+1 })
		c.start(address(1), c.config(1))
		c.until(time.Minute, "b shows the version of its new run", func() bool { return a.member("b").Version == gossip.Version })
	})
}

func TestAVersionIsKnownOnlyOnceTheViewShowsIt(t *testing.T) {
	story(t, 1, 3, func(t *testing.T, c *cluster, ns []*node) {
		a := ns[0]
		time.Sleep(time.Second)
		a.Unlearn(a.member("b"))
		early := a.member("b")
		early.Version = 0
		if a.VersionKnown(early) {
			t.Error("an unknown version counts as known")
		}
		c.until(time.Minute, "a knows the version of b", func() bool { return a.VersionKnown(a.member("b")) })
		if a.VersionKnown(early) {
			t.Error("the 0 in an earlier view counts as known")
		}
	})
}
