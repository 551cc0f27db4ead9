package snapshot

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// State is what is saved. It is divided into segments, which have the numbers of Config.Segments. Only one goroutine at a time calls it. The
// Manager holds a lock then, so a State must not call the Manager.
type State interface {
	// Changes appends to dst the number of each segment's newest change; 0: it was empty since the start. A later Pack has all changes up to
	// that number. If a Join changes a segment, the change gets a number, too.
	Changes(dst []uint64) []uint64
	// Owns tells whether this node writes the segment to shared stores.
	Owns(segment int) bool
	// Pack calls emit with the payloads of some segments, in any order: with none for an empty segment, and with several for one that is
	// larger than segment.MaxPayload. emit keeps no payload. If it returns an error, Pack ends and returns it unchanged.
	Pack(ctx context.Context, segments []int, emit func(segment int, payload []byte) error) error
	// Clock returns what goes into each segment as its Clock. It is called after each Pack.
	Clock() []byte
	// Join merges a stored segment into the state. The order makes no difference, nor does it if a segment is joined twice. The payload may be
	// empty, and the clock counts all the same. An error means that the segment is of no use, now or later. Join keeps no part of it.
	Join(s *segment.Segment) error
}

// SegmentSpec names a segment.
type SegmentSpec struct {
	Name   string // see segment.Segment
	Prefix string // of its keys in stores; see segment.Key
}

// Config is what a Manager needs. The caller closes the stores, after Run and Finish.
type Config struct {
	Cluster, Node string
	Writer        uint64 // this run of the node, as all nodes know it; another number after each start
	Segments      []SegmentSpec

	Primary  persist.Store // required
	Shared   bool          // all nodes of the cluster use Primary and Fallback, and each segment is written by the node that owns it
	Fallback persist.Store // gets what Primary does not take; nil: there is none
	Disk     persist.Store // of this node, which writes all segments to it; nil: there is none

	WallAhead      time.Duration // added to the time of segments, for tests
	Every          time.Duration // between rounds. A crash of all nodes loses what has changed since the last round
	ReconcileEvery time.Duration // sooner after a failure

	State State
	// Current tells whether a writer may still write: it is the newest one of a member, even if that cannot be reached. What others
	// have stored is taken over. Earlier runs of this node never write.
	Current func(node string, writer uint64) bool

	// Heard tells whether this node gets all that a writer has from the writer itself, or will once a partition ends. Then it is not read
	// from a store again.
	Heard func(node string, writer uint64) bool

	// Checkpoint, if not nil, is called before each round reads the State. The function that it returns is called if a restart will find all
	// that the State had then: in Disk, or without one, in the other stores as far as this node writes them.
	Checkpoint func() (saved func())

	// Erasures, if not nil, returns a number that changes after data was erased from the State. Older values that may have it are then removed early.
	Erasures func() uint64

	// Observe is called after each call of a store. The result is "ok", "partial" or the text of a persist.Kind.
	Observe func(store, op, result string, took time.Duration)
	// SetAside is called with stored values that are of no use, so that somebody can look at them.
	SetAside func(key string, data []byte, why error)
	Logger   *slog.Logger
}

// Manager saves a State in up to three stores, and restores it. It is safe for concurrent use.
type Manager struct {
	cfg   Config
	log   *slog.Logger
	index map[[2]string]int // from prefix and name of a segment to its number

	// token is a lock that can be waited for with a context. A goroutine that has taken it may call stores, and owns the fields down to the next group.
	token        chan struct{}
	sequence     uint64 // of the newest value
	segments     []segmentState
	changes      []uint64 // memory for State.Changes
	targets      [roles]*target
	started      time.Time
	olderDeleted bool         // what earlier runs have left in this node's own stores
	erasures     uint64       // by Config.Erasures, at the last round
	unpurged     [roles]bool  // stores that purge has to visit
	packErr      error        // of the newest round
	finishing    *[roles]bool // the stores that have failed in this pass of Finish; nil: Finish is not running

	nextRound, nextReconcile, nextReread time.Time

	stateMu  sync.Mutex // guards State, target.foreign and segmentState.found, as stores are read at the same time
	loggedAt time.Time  // the progress of a restore

	statsMu sync.Mutex // guards stats and target.stats
	stats   persist.Stats

	mayDelete func(r role, e persist.Entry, k segment.Key) (ready time.Time, ok bool) // isObsolete, but in tests of wrong rules
}

// New checks the names in the config. It calls no store.
func New(cfg Config) (*Manager, error) {
	m := &Manager{
		cfg: cfg, log: cfg.Logger, index: map[[2]string]int{},
		token: make(chan struct{}, 1), segments: make([]segmentState, len(cfg.Segments)),
		stats: persist.Stats{Reconciles: map[string]uint64{persist.ReconcileOK: 0, persist.ReconcileFailed: 0}, SetAside: map[string]uint64{}},
	}
	m.token <- struct{}{}
	m.mayDelete = m.isObsolete
	for i, spec := range cfg.Segments {
		s := segment.Segment{Name: spec.Name, Cluster: cfg.Cluster, Node: cfg.Node, Time: time.UnixMilli(0)}
		if _, err := s.Bytes(); err != nil { // a name that cannot be stored
			return nil, err
		}
		m.index[[2]string{spec.Prefix, spec.Name}] = i
	}
	for r, store := range [roles]persist.Store{primary: cfg.Primary, fallback: cfg.Fallback, disk: cfg.Disk} {
		if store != nil {
			longest := maxBackoff
			if m.isLocal(role(r)) {
				longest = maxLocalBackoff
			}
			m.targets[r] = newTarget(store, cfg.Every, longest)
		}
	}
	return m, nil
}

func (m *Manager) acquire(ctx context.Context) error {
	select {
	case <-m.token:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (m *Manager) release() { m.token <- struct{}{} }

// isLocal tells whether no other node uses the store.
func (m *Manager) isLocal(r role) bool { return r == disk || r == primary && !m.cfg.Shared }

// Stats returns what the Manager has done. It never waits for a store.
func (m *Manager) Stats() persist.Stats {
	m.statsMu.Lock()
	defer m.statsMu.Unlock()
	s := m.stats
	s.Reconciles = maps.Clone(s.Reconciles)
	s.SetAside = maps.Clone(s.SetAside)
	for _, t := range m.targets {
		if t == nil {
			continue
		}
		s.Stores = append(s.Stores, t.stats)
		if !t.wasRead {
			s.Unread = append(s.Unread, t.stats.Name)
		}
	}
	return s
}

func (m *Manager) updateStats(f func(*persist.Stats)) {
	m.statsMu.Lock()
	defer m.statsMu.Unlock()
	f(&m.stats)
}
