package denials

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/peerapi"
)

const (
	askWithin = 2 * time.Second
	idleFor   = time.Hour // a row expires after this time without a denial
)

// Config is what a Service needs from its node.
type Config struct {
	Node    string
	Table   *Table
	Now     func() time.Time // the clock of Table.SetTime
	Limits  func() *limit.InForce
	Members func() []gossip.Member
	Reaches func(node string) bool
	Call    func(ctx context.Context, to gossip.Member, method gossip.Method, request []byte) ([]byte, error)
	Log     *slog.Logger
}

// Service reports denials. It is safe for concurrent use.
type Service struct {
	cfg Config

	mu      sync.Mutex // guards the fields below
	members []gossip.Member
	began   time.Time // when this node started, or a member last left with its rows
}

// New returns a service for a node's table.
func New(cfg Config) *Service { return &Service{cfg: cfg, began: time.Now()} }

// Cluster adds up the rows of all members that respond.
func (s *Service) Cluster(ctx context.Context, q Query) api.Denials {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	peers := slices.DeleteFunc(slices.Clone(s.cfg.Members()), func(m gossip.Member) bool { return m.Node == s.cfg.Node })
	theirs := make([]*api.Denials, len(peers))
	var calls sync.WaitGroup
	for i, m := range peers {
		calls.Go(func() { theirs[i] = s.ask(ctx, m, q) })
	}
	all := s.local(q)
	calls.Wait()
	for i, one := range theirs {
		if one == nil {
			all.Missing = append(all.Missing, peers[i].Node)
			continue
		}
		all.Denials = append(all.Denials, one.Denials...)
		all.Dropped += one.Dropped
		if one.Since.After(all.Since) {
			all.Since = one.Since.UTC()
		}
	}
	all.Denials = addUp(all.Denials)
	slices.SortFunc(all.Denials, mostDeniedFirst)
	all.Denials = all.Denials[:min(len(all.Denials), q.Rows)]
	return all
}

// followMembers notices members that have left. It returns for how long this node has run without
// that happening.
func (s *Service) followMembers() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	current := s.cfg.Members()
	for _, was := range s.members {
		if !slices.ContainsFunc(current, func(m gossip.Member) bool { return m.Node == was.Node }) {
			s.began = time.Now()
		}
	}
	s.members = current
	return time.Since(s.began)
}

// recordsSince returns the time from which this node knows of no lost denial, rounded up to a
// second. It counts back from now, because the time of day may have been corrected since the start.
func (s *Service) recordsSince() time.Time {
	now := s.cfg.Now().UnixMilli()
	from := max(now-min(s.followMembers(), idleFor).Milliseconds(), min(now, s.cfg.Table.lostMS.Load()+1))
	return time.Unix((from+999)/1000, 0).UTC()
}

// ask fetches a member's rows. It returns nil if the member does not respond.
func (s *Service) ask(ctx context.Context, m gossip.Member, q Query) *api.Denials {
	if !s.cfg.Reaches(m.Node) {
		return nil
	}
	request, err := msgpack.Marshal(&q)
	if err != nil {
		return nil
	}
	response, err := s.cfg.Call(ctx, m, peerapi.MethodDenials, request)
	var theirs api.Denials
	if err != nil || msgpack.Unmarshal(response, &theirs) != nil {
		return nil
	}
	return &theirs
}

// Answer handles a peer's call of peerapi.MethodDenials. It returns this node's rows that match the
// encoded Query.
func (s *Service) Answer(request []byte) ([]byte, error) {
	var q Query
	if err := msgpack.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	return msgpack.Marshal(s.local(q))
}

// local returns the most denied rows of this node.
func (s *Service) local(q Query) api.Denials {
	type found struct {
		api.Denial
		sample *sample
	}
	var rows []found
	f := filter{Query: q, set: s.cfg.Limits(), readings: map[string][]reading{}}
	for r := range s.cfg.Table.rows() {
		if f.matches(r) && !s.hasEnded(r) {
			rows = append(rows, found{r.read(), &r.sample})
		}
	}
	slices.SortFunc(rows, func(a, b found) int { return mostDeniedFirst(a.Denial, b.Denial) })
	out := api.Denials{Denials: []api.Denial{}, Dropped: s.cfg.Table.dropped.Load(), Missing: []string{}, Since: s.recordsSince()}
	for _, r := range rows[:min(len(rows), MaxRows)] {
		r.Request = r.sample.read()
		out.Denials = append(out.Denials, r.Denial)
	}
	return out
}

// hasEnded reports whether a row has expired: it has been idle for idleFor, or its customer was
// erased after the row was created.
func (s *Service) hasEnded(r *row) bool {
	isIdle := s.cfg.Table.nowMS.Load()-r.lastMS.Load() > idleFor.Milliseconds()
	return isIdle || r.key != "" && r.of.Erasure(r.key).At.Time().UnixMilli() >= r.firstMS
}

// addUp merges the rows with the same rowID that come from different nodes. The most recent row
// supplies the cost and the sample.
func addUp(rows []api.Denial) []api.Denial {
	slices.SortFunc(rows, func(a, b api.Denial) int { return b.LastAt.Compare(a.LastAt) })
	sums, at := []api.Denial{}, map[rowID]int{}
	for _, r := range rows {
		r.FirstAt, r.LastAt = r.FirstAt.UTC(), r.LastAt.UTC()
		id := rowID{r.Limit, r.Key, r.Reason, r.Shadow}
		i, isKnown := at[id]
		if !isKnown {
			at[id], sums = len(sums), append(sums, r)
			continue
		}
		sum := &sums[i]
		sum.Count += r.Count
		sum.Request = cmp.Or(sum.Request, r.Request)
		if r.FirstAt.Before(sum.FirstAt) {
			sum.FirstAt = r.FirstAt
		}
	}
	return sums
}

func mostDeniedFirst(a, b api.Denial) int {
	if a.Count != b.Count {
		return cmp.Compare(b.Count, a.Count)
	}
	return cmp.Or(b.LastAt.Compare(a.LastAt), cmp.Compare(a.Limit, b.Limit), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Reason, b.Reason))
}
