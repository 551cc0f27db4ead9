// Package status gathers the findings of all members, and gives a verdict on the cluster.
package status

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/tokenuse"
	"github.com/openclaw/edge/node/internal/peerapi"
)

const (
	askWithin = 2 * time.Second
	reuseFor  = 2 * time.Second // bounds the calls to peers, however many status pages are open
)

// Service answers GET /v1/status. It is safe for concurrent use.
type Service struct {
	Node     string
	Findings func() []api.Finding // of this node
	Members  func() []gossip.Member
	Stopped  func(node string) bool
	Call     func(ctx context.Context, to gossip.Member, method gossip.Method, request []byte) ([]byte, error)

	tokens atomic.Pointer[tokenuse.Tracker] // nil: the node has no API

	round   singleflight.Group // its one call owns the fields below
	peers   []response
	askedAt time.Time
}

// response is what a member has said. Its JSON is the response to peerapi.MethodFindings, whose
// request is empty.
type response struct {
	Findings  []api.Finding       `json:"findings"`
	Rotations []tokenuse.Rotation `json:"rotations,omitempty"`

	member  gossip.Member
	failure string // see Missing.Reason; "" if the member has responded
}

// Answer handles a peer's call of peerapi.MethodFindings.
func (s *Service) Answer([]byte) ([]byte, error) {
	return json.Marshal(s.own())
}

// SetTokens adds the use of tokens to this node's reports.
func (s *Service) SetTokens(t *tokenuse.Tracker) { s.tokens.Store(t) }

func (s *Service) own() response {
	r := response{Findings: s.Findings(), member: gossip.Member{Node: s.Node}}
	if tokens := s.tokens.Load(); tokens != nil {
		r.Rotations = tokens.Rotations()
	}
	return r
}

// Report combines this node's current findings with recent ones of its peers.
func (s *Service) Report() Report {
	peers, _, _ := s.round.Do("", func() (any, error) {
		if time.Since(s.askedAt) >= reuseFor {
			s.peers = s.askPeers()
			s.askedAt = time.Now()
		}
		return s.peers, nil
	})
	return newReport(append([]response{s.own()}, peers.([]response)...))
}

// askPeers also asks the members that count as unreachable, because a starting node may not have
// reached any yet.
func (s *Service) askPeers() []response {
	ctx, cancel := context.WithTimeout(context.Background(), askWithin)
	defer cancel()
	peers := slices.DeleteFunc(slices.Clone(s.Members()), func(m gossip.Member) bool { return m.Node == s.Node })
	all := make([]response, len(peers))
	var calls sync.WaitGroup
	for i, m := range peers {
		calls.Go(func() { all[i] = s.ask(ctx, m) })
	}
	calls.Wait()
	return all
}

func (s *Service) ask(ctx context.Context, m gossip.Member) response {
	if s.Stopped(m.Node) {
		return response{member: m, failure: stopped}
	}
	r := response{member: m}
	if body, err := s.Call(ctx, m, peerapi.MethodFindings, nil); err != nil || json.Unmarshal(body, &r) != nil {
		r.failure = noResponse
	}
	return r
}
