package completeness

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/gossip/protocol"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// sources says where a member's data has come from. Its JSON is the response to
// peerapi.MethodSources, whose request is empty.
type sources struct {
	Node        string          `json:"node"`
	Read        protocol.Stores `json:"read"` // the shared stores that this run has read
	Unread      protocol.Stores `json:"unread"`
	HadCopy     bool            `json:"had_copy"`     // it has started with a complete copy on its disk
	CompleteFor time.Duration   `json:"complete_for"` // see Service.CompleteFor
	HasLoss     bool            `json:"has_loss"`     // see storage.Service.LostAt
	LostFor     time.Duration   `json:"lost_for"`
}

func (s *Service) ownSources() sources {
	stored, _ := s.Storage.Stored()
	all, unread := s.Storage.SharedStores()
	own := sources{Node: s.Settings.Node, Read: all &^ unread, Unread: unread, HadCopy: stored.HasCopy, CompleteFor: s.CompleteFor()}
	if at := s.Storage.LostAt(); !at.IsZero() {
		own.HasLoss, own.LostFor = true, time.Since(at)
	}
	return own
}

func (s *Service) answerSources([]byte) ([]byte, error) {
	if stored, _ := s.Storage.Stored(); stored.ReadsDisk {
		return nil, errors.New("this node is still reading its disk")
	}
	return json.Marshal(s.ownSources())
}

// askSources asks a member for its sources. One of the previous release counts as an intact copy
// that has read no store.
func (s *Service) askSources(ctx context.Context, m gossip.Member) (theirs sources, err error) {
	if !peerapi.Supports(m, peerapi.CatchUpSince) {
		return sources{Node: m.Node, HadCopy: s.Gossip.VersionKnown(m)}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*s.Settings.Lease)
	defer cancel()
	err = s.call(ctx, m, peerapi.MethodSources, nil, &theirs)
	return theirs, err
}

// unreadStores returns lifecycle.Gap.Stores and PeerStore for the stores that no member has read. A
// disk does not stand in for them, because it may be older.
func (s *Service) unreadStores(all []sources) (own string, ofPeers bool) {
	var read, unread protocol.Stores
	for _, c := range all {
		read |= c.Read
		unread |= c.Unread
	}
	unread &^= read
	if unread&all[0].Unread == 0 {
		return "", unread != 0
	}
	stored, _ := s.Storage.Stored()
	return stored.Unread, false
}
