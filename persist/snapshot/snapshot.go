package snapshot

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// State is what is saved. It is divided into segments, which have the numbers of Config.Segments.
// Only one goroutine at a time calls it. The Manager holds a lock then, so a State must not call
// the Manager.
type State interface {
	// Changes appends to dst the number of each segment's newest change, or 0 for a segment that
	// has been empty since the start. A later Pack includes all changes up to that number. A Join
	// that modifies a segment counts as a change.
	Changes(dst []uint64) []uint64
	// Owns reports whether this node writes the segment to shared stores.
	Owns(segment int) bool
	// Pack calls emit with the payloads of the given segments, in any order. An empty segment has
	// no payload, and a segment larger than segment.MaxPayload has several. emit does not retain
	// the payload. If emit returns an error, Pack stops and returns it unchanged.
	Pack(ctx context.Context, segments []int, emit func(segment int, payload []byte) error) error
	// Clock returns what goes into each segment as its Clock. It is called after each Pack.
	Clock() []byte
	// Join merges a stored segment into the state. It is idempotent, and the order of calls does
	// not matter. The clock must be merged even if the payload is empty. An error means that the
	// segment is permanently unusable. Join must not retain any part of s.
	Join(s *segment.Segment) error
}

// SegmentSpec names a segment.
type SegmentSpec struct {
	Name   string // see segment.Segment
	Prefix string // prefix of the segment's keys in stores; see segment.Key

	Retired *Retired // nil unless the segment is only read
}

// Config is what a Manager needs. The caller closes the stores, after Run and Finish.
type Config struct {
	Cluster, Node string
	Writer        uint64 // ID of this process, as the other nodes know it; a node gets a new one with each start
	Segments      []SegmentSpec

	Primary  persist.Store // required
	Shared   bool          // all nodes of the cluster use Primary and Fallback, and each segment is written by the node that owns it
	Fallback persist.Store // optional; receives the values that Primary does not accept
	Disk     persist.Store // optional; this node's own store, to which it writes all segments

	WallAhead      time.Duration // added to the time of segments, for tests
	Every          time.Duration // interval between saves; a crash of all nodes loses the changes since the last save
	ReconcileEvery time.Duration // interval between reconciles; one runs sooner after a failure

	State State
	// Current reports whether a writer may still write, that is, whether it is the newest process
	// of a member, reachable or not. The values of all other writers are taken over: merged into
	// the State, stored under this node's keys, and deleted. Earlier processes of this node never
	// count as current.
	Current func(node string, writer uint64) bool

	// Heard reports whether this node receives a writer's state directly from that writer, or will
	// once a partition ends. The values of such a writer are not read from the stores.
	Heard func(node string, writer uint64) bool

	// Checkpoint, if not nil, is called before each save reads the State. The function that it
	// returns is called once a restart would recover everything that the State held at that time.
	// That means all segments in Disk or, without a Disk, the segments that this node owns in the
	// other stores.
	Checkpoint func() (saved func())

	// Paused, if not nil, reports whether Run must leave the stores alone for now.
	Paused func() bool

	// MayShare, if not nil, is called before each write to a shared store, which fails with its error.
	MayShare func() error

	// Erasures, if not nil, returns a number that changes after data was erased from the State.
	// Older values that may have it are then removed early.
	Erasures func() uint64

	// Observe is called after each call of a store. The result is "ok", "partial" or the text of a
	// persist.Kind.
	Observe func(store, op, result string, took time.Duration)
	// SetAside is called with each unusable stored value, so that it can be kept for inspection.
	SetAside func(key string, data []byte, why error)
	// Missing, if not nil, is called once for each value that a store lacks, although a delta in it
	// shows that the value was written.
	Missing func(store, what string)

	// Unusable, if not nil, is called for each value of this cluster whose data the first reading
	// of a store has to skip.
	Unusable func(isLocal bool, v persist.Value)
	Logger   *slog.Logger
}

// Manager saves a State in up to three stores, and restores it. It is safe for concurrent use.
type Manager struct {
	cfg   Config
	log   *slog.Logger
	index map[[2]string]int // from prefix and name of a segment to its number

	written  []int      // the segments that are not retired
	deltas   DeltaState // Config.State, or nil if that has no deltas
	families []*family

	// token is a lock whose acquisition can be canceled by a context. Its holder may call the
	// stores, and owns the fields down to nextReread.
	token        chan struct{}
	sequence     uint64 // sequence number of the newest value
	segments     []segmentState
	changes      []uint64 // reused buffer for State.Changes
	targets      [roles]*target
	started      time.Time
	olderDeleted bool         // trimLocal has succeeded
	erasures     uint64       // result of Config.Erasures in the last save
	unpurged     [roles]bool  // stores that purge has to visit
	packErr      error        // encoding error of the last save
	finishing    *[roles]bool // the stores that have failed in this pass of Finish; nil: Finish is not running

	nextSave, nextReconcile, nextReread time.Time

	stateMu  sync.Mutex // guards State, and what joins record in target and segmentState, as stores are read concurrently
	loggedAt time.Time  // when the progress of a restore was last logged

	forgotten map[uint64]bool // the writers whose values Forget has released for deletion; guarded by stateMu

	statsMu sync.Mutex // guards stats and target.stats
	stats   persist.Stats

	mayDelete func(r role, e persist.Entry, k segment.Key) (ready time.Time, ok bool) // isObsolete, unless a test substitutes a faulty rule
}

// New validates the names in cfg and returns a Manager. It does not call any store.
func New(cfg Config) (*Manager, error) {
	m := &Manager{
		cfg: cfg, log: cfg.Logger, index: map[[2]string]int{}, forgotten: map[uint64]bool{},
		token: make(chan struct{}, 1), segments: make([]segmentState, len(cfg.Segments)),
		stats: persist.Stats{Reconciles: map[string]uint64{persist.ReconcileOK: 0, persist.ReconcileFailed: 0}, SetAside: map[string]uint64{}},
	}
	m.token <- struct{}{}
	m.mayDelete = m.isObsolete
	if err := m.checkRetired(); err != nil {
		return nil, err
	}
	m.findFamilies()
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

// isLocal reports whether no other node uses the store.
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
		s.Writers = append(s.Writers, t.writers...)
	}
	slices.Sort(s.Writers)
	s.Writers = slices.Compact(s.Writers)
	return s
}

func (m *Manager) updateStats(f func(*persist.Stats)) {
	m.statsMu.Lock()
	defer m.statsMu.Unlock()
	f(&m.stats)
}
