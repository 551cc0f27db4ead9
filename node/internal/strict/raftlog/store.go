package raftlog

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	checkpointTimeout = 10 * time.Second
	closeTimeout      = time.Second
)

var (
	errHung     = errors.New("the disk does not respond")
	errFull     = errors.New("the log is full, because no snapshot has truncated it")
	errClosed   = errors.New("the log is closed")
	errSnapshot = errors.New("the snapshot or journal that holds the start of the log is damaged or missing")
)

// limits bounds a log. All values are bytes, as sizeOf counts them.
type limits struct {
	large int // a snapshot is requested at this size
	full  int // new entries are refused at this size
	keep  int // size of the truncated entries that stay in memory, so that a slow follower needs no copy
}

// Store holds at most one log. A node has one Store for its whole run. It is safe for concurrent
// use, except that Create, Seal and Discard must not be called while a Replica runs. If one of
// those returns because its context ended, it may still take effect, but it does so before any
// later call.
type Store struct {
	log       *slog.Logger
	limits    limits
	extra     func() []byte
	loaded    chan struct{}
	large     chan struct{}
	committed chan struct{} // wakes the goroutine that applies entries

	io     chan struct{} // a lock that is held during I/O; it guards file and closed
	file   file          // unused if its dir is empty
	closed bool

	mu            sync.Mutex // guards the rest; never held during I/O
	contents      contents   // updated only after the file has been written, except for the commit index
	applied       position
	writtenCommit uint64
	owesSync      bool // entries were saved without a sync
}

// NewStore returns a store in a directory, or in memory if dir is empty. It does no I/O.
func NewStore(dir string, log *slog.Logger) *Store {
	return &Store{
		log:       log,
		limits:    limits{large: 32 << 20, full: 256 << 20, keep: 16 << 20},
		extra:     func() []byte { return nil },
		loaded:    make(chan struct{}),
		large:     make(chan struct{}, 1),
		committed: make(chan struct{}, 1),
		io:        make(chan struct{}, 1),
		file:      file{dir: dir, observe: func(time.Duration) {}},
	}
}

// SetExtra registers a function that encodes applied state that snapshots and copies do not
// persist. The store saves its result whenever it drops entries. Call SetExtra before Load.
func (s *Store) SetExtra(encode func() []byte) { s.extra = encode }

// Load reads the log from the directory and returns the extra state (see SetExtra) that was saved
// last. It must be called before any change. The function intact reports whether the snapshot that
// the log builds on was restored. If it is nil, the store ignores the directory and keeps the log
// only in memory.
//
// An error says why Info.Lost has been set. The store is still usable, and has what could be read.
func (s *Store) Load(intact func(Snapshot) bool) (extra []byte, err error) {
	defer close(s.loaded)
	if intact == nil {
		s.file.dir = ""
	}
	if s.inMemory() {
		return nil, nil
	}
	c, err := s.file.read()
	s.syncInherited()
	if !intact(c.needs) {
		c.needs = Snapshot{} // a log that is created later must not depend on the missing snapshot
		if c.log != 0 {
			err = errors.Join(err, errSnapshot)
		}
	}
	if err != nil {
		c.lost = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.contents = c
	s.applied = c.base
	s.writtenCommit = c.commit
	return c.extra, err
}

// syncInherited syncs the file of the previous run before it is replayed. A process that crashed
// before its sync may have written an early commit (see commitEarly), which is valid only once it
// is synced.
func (s *Store) syncInherited() {
	if !s.file.unsynced {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), minHungAfter)
	defer cancel()
	_ = s.await(ctx, s.file.syncInherited) // the node has to start anyway, and the replica reports a failing disk
}

// ObserveSyncs registers a function that gets the duration of each sync. Call it before Load.
func (s *Store) ObserveSyncs(observe func(time.Duration)) { s.file.observe = observe }

// Loaded returns a channel that is closed when Load has returned.
func (s *Store) Loaded() <-chan struct{} { return s.loaded }

func (s *Store) inMemory() bool { return s.file.dir == "" }

// view returns the log, and how much of it has been applied.
func (s *Store) view() (contents, position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.contents, s.applied
}

// Info describes the log. It never waits for the disk.
func (s *Store) Info() Info {
	c, from := s.view()
	if from.index < c.base.index {
		from = c.base
	}
	last := c.lastIndex()
	return Info{
		Log: c.log, Self: c.self, Note: c.note, Sealed: c.sealed, Lost: c.lost,
		Term: c.term, LastTerm: c.termAt(last), LastIndex: last, Commit: c.commit,
		Members: c.membersAt(c.commit, from), LastMembers: c.membersAt(last, from),
	}
}

// Entries returns the entries that no snapshot has replaced, including those after Info.Commit.
func (s *Store) Entries() (entries []Entry) {
	c, _ := s.view()
	for _, e := range c.stored() {
		entries = append(entries, exported(e))
	}
	return entries
}

// Create durably replaces the stored log with a new one that starts from o. It also undoes an
// earlier Seal.
func (s *Store) Create(ctx context.Context, o Origin) error {
	h := header{log: o.Log, self: o.Self, note: slices.Clone(o.Note)}
	if len(o.Voters) > 0 {
		// Index 1 stands for the state with which the log was created, and has no entry. So a
		// replica that starts empty always has to copy a peer's state.
		h.base = position{index: 1, term: max(o.Term, 1), members: slices.Clone(o.Voters)}
	}
	return s.await(ctx, func() error { return s.reset(h) })
}

// Seal durably stops the replica from voting, and replaces Info.Note in the same step. It also
// works without a log.
func (s *Store) Seal(ctx context.Context, note []byte) error {
	note = slices.Clone(note)
	return s.await(ctx, func() error {
		return s.rewrite(func(c *contents) { c.sealed, c.note = true, note })
	})
}

// SetNote durably replaces Info.Note. It may be called while a Replica runs.
func (s *Store) SetNote(ctx context.Context, note []byte) error {
	note = slices.Clone(note)
	return s.await(ctx, func() error {
		return s.rewrite(func(c *contents) { c.note = note })
	})
}

// Discard durably empties the store, and undoes an earlier Seal.
func (s *Store) Discard(ctx context.Context) error {
	return s.await(ctx, func() error { return s.reset(header{}) })
}

// Large returns a channel that receives a value when the log has grown so large that the node
// should take a snapshot ahead of schedule.
func (s *Store) Large() <-chan struct{} { return s.large }

// Checkpoint records the applied position, and must be called before a snapshot reads the state.
// Once that snapshot is complete in the data directory, call truncate to drop the entries up to
// that position.
func (s *Store) Checkpoint() (truncate func(Snapshot) error) {
	before, applied := s.view()
	return func(saved Snapshot) error {
		edit := func(c *contents) {
			c.needs = saved
			if c.isReplica(before.header) {
				c.rebase(applied, s.limits.keep)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), checkpointTimeout)
		defer cancel()
		err := s.await(ctx, func() error {
			c, _ := s.view()
			unchanged := c.needs == saved && c.base.index >= applied.index
			if c.log == 0 || unchanged && s.file.exists() {
				s.edit(edit)
				return nil
			}
			return s.rewrite(edit)
		})
		if err != nil {
			s.log.Warn("cannot truncate the log of strict decisions; retrying after the next snapshot", "err", err)
		}
		select {
		case <-s.large: // clear the signal; the next write sends it again if the log is still large
		default:
		}
		return err
	}
}

// Synced returns the synced size of the file that this run has written, by name. Tests simulate a
// power failure with it.
func (s *Store) Synced() map[string]int64 {
	m := s.file.synced.Load()
	if m == nil {
		return nil
	}
	return map[string]int64{fileName(m.number): m.size}
}

// SetSync replaces the function that syncs a file. Tests simulate a slow or failing disk with it.
func (s *Store) SetSync(sync func(*os.File) error) { s.file.syncHook.Store(&sync) }

// Close makes later writes fail. Only a goroutine that waits for a hung disk outlives it.
func (s *Store) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = s.await(ctx, func() error {
		s.closed = true
		s.file.close()
		return nil
	})
}

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
