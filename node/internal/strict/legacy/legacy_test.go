package legacy

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/strict/codec"
)

// fake is a scripted peer. If it has an older version, it saves the terms and voters that it receives.
type fake struct {
	status
	version    int
	down, left bool
	hung       bool // the peer's disk hangs, so it saves nothing
}

// cluster is the upgraded node a, and the peers b and c. At first, all three are voters and c
// coordinates.
type cluster struct {
	*Bridge
	t      *testing.T
	own    Own
	b, c   *fake
	mu     sync.Mutex
	copied []string
}

const previousRun = 99

func ids(nodes ...string) (all []uint64) {
	for _, node := range nodes {
		all = append(all, idOf(node))
	}
	slices.Sort(all)
	return all
}

func run(t *testing.T, name string, f func(*testing.T, *cluster)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			e := epoch{term: term{5, 3, idOf("c")}}
			s := saved{term: e.term, history: history{[]uint64{7}, e, ids("a", "b", "c"), true}, established: true, enrolled: true}
			c := &cluster{t: t}
			c.b = &fake{version: peerapi.StrictUpgradesSince, status: status{id: idOf("b"), writer: 2, saved: s, synced: e, relays: true}}
			c.c = &fake{version: peerapi.StrictUpgradesSince, status: status{id: idOf("c"), writer: 3, saved: s, synced: e, serving: true, working: true}}
			c.own = Own{Votes: c, Strict: true, Established: true, Role: Role{Founder: true}}
			c.Bridge = New(Config{Node: "a", Writer: 1, Peers: c, Clock: c, Log: slog.New(slog.DiscardHandler),
				Copy: c.copy, Floor: func() uint64 { return 1 }, Wake: func() {}})
			c.saved = s
			f(t, c)
		})
	})
}

func (c *cluster) SteadyNow() crdt.Instant         { return 0 }
func (c *cluster) SetSteady(crdt.Instant)          {}
func (c *cluster) HasVote(string) bool             { return true }
func (c *cluster) IsReplaced(string) bool          { return false }
func (c *cluster) VersionKnown(gossip.Member) bool { return true }
func (c *cluster) fake(node string) *fake          { return map[string]*fake{"b": c.b, "c": c.c}[node] }

func (c *cluster) View() *gossip.View {
	v := &gossip.View{Resumes: previousRun, Known: []gossip.Member{{Node: "a", Writer: 1, Version: peerapi.RaftLogSince, State: gossip.Joined}}}
	for _, node := range []string{"b", "c"} {
		f := c.fake(node)
		m := gossip.Member{Node: node, Writer: f.writer, Version: f.version, State: gossip.Joined}
		if f.left {
			m.State = gossip.Left
		} else if !f.down {
			m.HeardAt = time.Now()
		}
		v.Known = append(v.Known, m)
	}
	v.Members = slices.DeleteFunc(slices.Clone(v.Known), func(m gossip.Member) bool { return m.State == gossip.Left })
	return v
}

func (c *cluster) Call(_ context.Context, to gossip.Member, _ gossip.Method, request []byte) ([]byte, error) {
	f := c.fake(to.Node)
	if f.down {
		return nil, errors.New("down")
	}
	heard, _ := decodeStatus(request)
	if !f.hung && heard.term.compare(f.term) > 0 {
		f.term, f.serving, f.working, f.relays = heard.term, false, false, false
	}
	if !f.hung && heard.epoch.compare(f.epoch) > 0 {
		f.history = heard.history
	}
	f.serial++
	return f.encode(), nil
}

func (c *cluster) copy(_ context.Context, from gossip.Member) error {
	f := c.fake(from.Node)
	if f.version < peerapi.RaftLogSince && (f.serving || f.lists(f.id)) {
		c.t.Errorf("copying from %s, which can still decide", from.Node)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.copied = append(c.copied, from.Node)
	slices.Sort(c.copied)
	return nil
}

func (c *cluster) settle() (advice Advice) {
	for range 200 {
		advice = c.Step(c.t.Context(), c.own)
		time.Sleep(50 * time.Millisecond)
		synctest.Wait()
	}
	return advice
}

func (c *cluster) expectFounding(sources ...string) {
	c.t.Helper()
	if a := c.settle(); a.Hold || !slices.Equal(c.copied, sources) {
		c.t.Errorf("%+v after copies from %v, want a founding after %v", a, c.copied, sources)
	}
}

func (c *cluster) expectHold(missing ...string) {
	c.t.Helper()
	if a := c.settle(); !a.Hold || !slices.Equal(a.Missing, missing) {
		c.t.Errorf("%+v, want to wait for %v", a, missing)
	}
}

func (f *fake) restart(version int) {
	f.version, f.status = version, status{id: f.id, writer: f.writer + 10, saved: f.saved}
}

func TestTakeover(t *testing.T) {
	run(t, "two older voters keep deciding", func(t *testing.T, c *cluster) {
		if a := c.settle(); !a.Hold || !a.Settled || a.Via != 3 {
			t.Errorf("%+v", a)
		}
		c.c.down = true
		if a := c.settle(); a.Coordinator != 3 || a.Via != 2 {
			t.Errorf("with a broken link: %+v", a)
		}
	})
	run(t, "the last one is fenced on its disk", func(_ *testing.T, c *cluster) {
		c.b.restart(peerapi.RaftLogSince)
		c.c.hung = true
		c.expectHold()
		c.c.hung = false
		c.expectFounding("b", "c")
	})
	run(t, "older voters that cannot elect are fenced", func(_ *testing.T, c *cluster) {
		c.b.restart(peerapi.StrictUpgradesSince)
		c.c.restart(peerapi.StrictUpgradesSince)
		c.b.fit = true
		c.expectFounding("b", "c")
	})
	run(t, "only a majority with valid marks excuses a voter", func(_ *testing.T, c *cluster) {
		note := func(run uint64) []byte {
			return appendList(appendEpoch(codec.Writer{}.Uint(run), c.b.epoch), c.b.origins)
		}
		c.b.version, c.c.down = peerapi.RaftLogSince, true
		c.expectHold("c")
		c.SetMark(note(previousRun - 1))
		c.expectHold("c")
		c.SetMark(note(previousRun))
		c.expectFounding("b")
	})
	run(t, "a peer knows that the last voter has left", func(_ *testing.T, c *cluster) {
		c.b.restart(peerapi.RaftLogSince)
		c.b.epoch.changes, c.b.voters = 2, ids("c")
		c.saved.stoppedAs, c.c.left = c.id, true
		c.expectHold("c")
	})
	run(t, "an earlier release is named", func(t *testing.T, c *cluster) {
		c.b.restart(peerapi.RaftLogSince)
		c.c.version = 4
		if a := c.settle(); !a.Hold || !slices.Equal(a.TooOld, []string{"c"}) {
			t.Errorf("%+v", a)
		}
	})
}

func TestOlderNodesGetNoVote(t *testing.T) {
	for name, own := range map[string]Own{"forwarder": {}, "candidate": {HasLog: true}, "follower": {Role: Role{Led: true}}, "leader": {Role: Role{Led: true, Leads: true}}} {
		run(t, name, func(t *testing.T, c *cluster) {
			own.Votes, own.Strict, own.Voters = c, true, ids("a", "b", "c")
			c.own = own
			c.settle()
			for range 3 {
				c.c.term.number += 10
				s, err := c.respond(&c.c.status)
				votes := s.term == c.c.term || s.failing || s.serving
				if err != nil || votes || s.lists(c.b.id) {
					t.Errorf("%+v, %v", s, err)
				}
				if leads := s.relays && s.term.compare(c.c.term) > 0; leads != own.Leads {
					t.Errorf("%+v", s)
				}
			}
		})
	}
}

func TestTermFile(t *testing.T) {
	run(t, "it voids a log until that is discarded, and keeps its origins", func(t *testing.T, c *cluster) {
		path := filepath.Join(t.TempDir(), "term")
		os.WriteFile(path, unhex(releasedFile+more), 0o600)
		c.Open(path, true)
		c.Step(t.Context(), Own{Votes: c, Strict: true, Established: true, Role: Role{Led: true}, Term: 20, Voters: ids("a")})
		c.Wait()
		if !New(c.cfg).Open(path, true).Void {
			t.Error("the log is valid again")
		}
		c.Discarded()
		next := New(c.cfg)
		if got := next.Open(path, true); got != (Opened{Established: true, Term: 20}) {
			t.Errorf("%+v", got)
		}
		if s := next.saved; !slices.Equal(s.origins, []uint64{5, 9, 8}) || !slices.Equal(s.voters, ids("a")) {
			t.Errorf("%+v", s)
		}
	})
}
