package status

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/tokenuse"
)

func TestViewersShareOneRoundThatNamesSilentPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		s := &Service{
			Node: "self", Findings: func() []api.Finding { return nil }, Stopped: func(node string) bool { return node == "off" },
			Members: func() []gossip.Member {
				return []gossip.Member{{Node: "hung"}, {Node: "off"}, {Node: "self"}}
			},
			Call: func(ctx context.Context, _ gossip.Member, _ gossip.Method, _ []byte) ([]byte, error) {
				calls.Add(1)
				<-ctx.Done()
				return nil, ctx.Err()
			},
		}
		began := time.Now()
		var viewers sync.WaitGroup
		for range 10 {
			viewers.Go(func() { s.Report() })
		}
		viewers.Wait()
		r := s.Report()
		if r.Verdict != "incomplete" || !slices.Equal(r.Missing, []Missing{{"hung", noResponse}, {"off", stopped}}) {
			t.Errorf("got %+v", r)
		}
		if calls.Load() != 1 || time.Since(began) != askWithin {
			t.Errorf("%d calls took %v", calls.Load(), time.Since(began))
		}
	})
}

func TestRotationsShowTheLatestUseOnAnyMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := func(node string) (s *Service, old *tokenuse.Usage) {
			s = &Service{Node: node, Findings: func() []api.Finding { return nil }, Stopped: func(string) bool { return false }}
			var tokens tokenuse.Tracker
			old, _ = tokens.Add("api", "SECRET")
			s.SetTokens(&tokens)
			return s, old
		}
		self, oldHere := start("self")
		oldHere.Count()
		time.Sleep(time.Minute)
		peer, oldThere := start("peer")
		time.Sleep(time.Second)
		oldThere.Count()
		time.Sleep(time.Second)
		self.Members = func() []gossip.Member { return []gossip.Member{{Node: "earlier"}, {Node: "peer"}} }
		self.Call = func(_ context.Context, to gossip.Member, _ gossip.Method, _ []byte) ([]byte, error) {
			if to.Node == "earlier" {
				return []byte(`{"findings": []}`), nil
			}
			return peer.Answer(nil)
		}
		const want = `[{"kind":"api","variable":"SECRET","nodes":["peer","self"],"other_nodes":["earlier"],"observed_ms":2000,` +
			`"tokens":[{"idle_ms":1000,"node":"peer"},{}]}]`
		r := self.Report()
		if got, _ := json.Marshal(r.Rotations); string(got) != want || r.Verdict != "ok" {
			t.Errorf("%s: got %s", r.Verdict, got)
		}
	})
}

func TestVerdictFollowsTheWorstMember(t *testing.T) {
	for want, peer := range map[string]response{
		"ok":         {member: gossip.Member{NonVoter: true}, failure: noResponse},
		"incomplete": {Findings: []api.Finding{{ID: "not_ready", Severity: "info"}}},
		"warning":    {Findings: []api.Finding{{ID: "jwt", Severity: "warning"}}},
		"critical":   {Findings: []api.Finding{{ID: "jwt", Severity: "warning"}, {ID: "load_stalled", Severity: "critical"}}},
	} {
		own := response{Findings: []api.Finding{{ID: "voters_differ", Severity: "info"}}}
		if r := newReport([]response{own, peer}); r.Verdict != want {
			t.Errorf("got %+v, want %s", r, want)
		}
	}
}
