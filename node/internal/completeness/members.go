package completeness

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

const (
	stallAfter   = 15 * time.Second // a member that responds, but delivers nothing, is given up
	relayTimeout = 10 * time.Second
	pollEvery    = 10 * time.Millisecond
)

// result is the outcome of catching up with a member. Its JSON is the response to
// peerapi.MethodCatchUpWith.
type result struct {
	IsCaughtUp    bool    `json:"caught_up"`
	HasHandedOver bool    `json:"handed_over"`
	Sources       sources `json:"sources"` // zero if the member has stopped
}

// catchUpWith gets the changes of a member, from itself or else through another one.
func (s *Service) catchUpWith(ctx context.Context, m gossip.Member) result {
	if m.Node == s.Settings.Node {
		return result{IsCaughtUp: true}
	}
	if r := s.catchUpDirectly(ctx, m); r.IsCaughtUp {
		return r
	}
	via, r := s.findRelay(ctx, m)
	if !r.IsCaughtUp || !s.fetch(ctx, via, true) {
		return result{}
	}
	if r.HasHandedOver {
		s.Storage.NoteHandedOver(m)
	}
	return r
}

// catchUpDirectly asks for the member's sources before its changes, which then include their data.
func (s *Service) catchUpDirectly(ctx context.Context, m gossip.Member) result {
	for range 2 { // the first fetch may have waited for the link, or for the member's disk
		if s.hasHandedOver(m) {
			break
		}
		theirs, err := s.askSources(ctx, m)
		if !s.fetch(ctx, m, false) {
			break
		}
		if err == nil && !s.hasHandedOver(m) {
			return result{IsCaughtUp: true, Sources: theirs}
		}
	}
	hasHandedOver := s.hasHandedOver(m)
	return result{IsCaughtUp: hasHandedOver, HasHandedOver: hasHandedOver}
}

// hasHandedOver is Storage.HasHandedOver by the newest view.
func (s *Service) hasHandedOver(m gossip.Member) bool {
	m, isMember := peerapi.MemberByWriter(s.Gossip.View(), m.Writer)
	return isMember && s.Storage.HasHandedOver(m)
}

// fetch waits for gossip.Gossip.CatchUp for as long as that advances, and reports whether this node
// has the member's changes.
func (s *Service) fetch(ctx context.Context, m gossip.Member, all bool) bool {
	asked := s.Gossip.CatchUp(m, all)
	for {
		v := s.Gossip.View()
		now, isMember := peerapi.MemberByWriter(v, m.Writer)
		// A link that has just recovered, as after a pause of this process, needs a round trip.
		isSilent := v.At.Sub(now.ProvenAt) > s.Settings.Lease && v.At.Sub(asked) > s.Settings.Lease/2
		isStalled := min(time.Since(now.AdvancedAt), time.Since(asked)) > max(stallAfter, 2*s.Settings.Lease)
		switch {
		case !isMember:
			return false
		case !now.CaughtUpTo.Before(asked):
			return true
		case now.HasHandedOver:
			return !all
		case isSilent || isStalled:
			return false
		}
		if !sleep(ctx, pollEvery) {
			return false
		}
	}
}

// findRelay returns the first member that has caught up with m, and its result.
func (s *Service) findRelay(ctx context.Context, m gossip.Member) (relay gossip.Member, found result) {
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	request := binary.BigEndian.AppendUint64(nil, m.Writer)
	var first sync.Once
	var calls sync.WaitGroup
	for _, via := range s.reachable() {
		if via.Node == m.Node || !peerapi.Supports(via, peerapi.CatchUpSince) {
			continue
		}
		calls.Go(func() {
			var r result
			if s.call(ctx, via, peerapi.MethodCatchUpWith, request, &r) == nil && r.IsCaughtUp {
				first.Do(func() { relay, found = via, r })
				cancel()
			}
		})
	}
	calls.Wait()
	return relay, found
}

// call decodes the response to a call into v. It gives up when the member becomes unreachable.
func (s *Service) call(ctx context.Context, m gossip.Member, method gossip.Method, request []byte, v any) error {
	if !s.reaches(m) {
		return errors.New("the member is unreachable")
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for sleep(ctx, s.Settings.RoundRegion) {
			if !s.reaches(m) {
				cancel()
			}
		}
	})
	response, err := s.Gossip.Call(ctx, m, method, request)
	cancel()
	watching.Wait()
	if err != nil {
		return err
	}
	return json.Unmarshal(response, v)
}

// sleep waits for d, and reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// reaches reports whether m is another member that runs, and hears this node.
func (s *Service) reaches(m gossip.Member) bool {
	v := s.Gossip.View()
	m, isMember := peerapi.MemberByWriter(v, m.Writer)
	return isMember && m.Node != v.Self && !m.HasHandedOver && v.At.Sub(m.ProvenAt) < s.Settings.Lease
}

func (s *Service) reachable() []gossip.Member {
	return slices.DeleteFunc(slices.Clone(s.Gossip.View().Members), func(m gossip.Member) bool { return !s.reaches(m) })
}

// answerCatchUpWith handles peerapi.MethodCatchUpWith. The request is a writer ID, in eight bytes.
func (s *Service) answerCatchUpWith(request []byte) ([]byte, error) {
	if len(request) < 8 {
		return nil, errors.New("the request to catch up has no writer")
	}
	ctx, cancel := context.WithTimeout(context.Background(), relayTimeout)
	defer cancel()
	var r result
	m, isMember := peerapi.MemberByWriter(s.Gossip.View(), binary.BigEndian.Uint64(request))
	if isMember && (s.reaches(m) || s.hasHandedOver(m)) {
		r = s.catchUpDirectly(ctx, m)
	}
	return json.Marshal(r)
}
