package strict

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/election"
)

// followedPeers is the peers of a follower: b is another follower, and c the coordinator.
type followedPeers struct {
	Peers
	s *scripted

	mu     sync.Mutex
	calls  map[string]int
	silent string // does not respond to calls
	unseen string // gossip does not hear it
}

func (p *followedPeers) View() *gossip.View {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := &gossip.View{Self: "a"}
	for i, name := range []string{"a", "b", "c"} {
		m := gossip.Member{Node: name, Writer: p.s.members[i].Writer}
		if name != p.unseen {
			m.ProvenAt, m.HeardAt = time.Now(), time.Now()
		}
		v.Members = append(v.Members, m)
	}
	return v
}

func (p *followedPeers) Call(_ context.Context, to gossip.Member, _ gossip.Method, request []byte) ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls[to.Node]++
	m, err := decodeStatus(request)
	if err != nil || to.Node == p.silent {
		return nil, errors.New("lost")
	}
	coordinates := to.Node == "c"
	m.from, m.Serving, m.Working, m.Relays, m.Failing = election.Member{ID: idOf(to.Node), Writer: to.Writer}, coordinates, coordinates, false, false
	return m.encode(), nil
}

func TestFollowersTellEachOtherOnlyOfChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t)
		s.depose()
		p := &followedPeers{s: s, calls: map[string]int{}}
		s.Peers = p
		s.update(func(e *election.Node) { // the serials of the takeover's script must not hide the responses
			for range s.serial {
				e.Send()
			}
		})
		cluster := election.Cluster{Members: s.members, CaughtUp: true, Majority: true, NonVoter: true}
		// poll returns the calls to b and c in ten polls.
		poll := func(silent, unseen string) (b, c int) {
			p.calls, p.silent, p.unseen = map[string]int{}, silent, unseen
			for range 10 {
				time.Sleep(statusEvery)
				s.update(func(e *election.Node) {
					noteAlive(e, time.Now(), p.View())
					e.Tick(time.Now(), cluster)
				})
				s.sendStatuses(t.Context(), true)
				synctest.Wait()
			}
			return p.calls["b"], p.calls["c"]
		}
		poll("", "")
		if b, c := poll("", ""); b != 0 || c != 10 {
			t.Errorf("idle: %d calls to the follower and %d to the coordinator, want 0 and 10", b, c)
		}
		cluster.Failing = true
		if b, _ := poll("b", ""); b != 10 {
			t.Errorf("an unacknowledged change was sent %d times, want 10", b)
		}
		if b, _ := poll("", ""); b != 1 {
			t.Errorf("an acknowledged change was sent %d times, want 1", b)
		}
		if b, _ := poll("", "b"); b != 3 {
			t.Errorf("%d calls to a follower that gossip does not hear, want 3", b)
		}
		if b, _ := poll("c", ""); s.Available() || b < 5 {
			t.Errorf("with a coordinator that only gossip hears: available: %v, %d calls to the follower", s.Available(), b)
		}
	})
}
