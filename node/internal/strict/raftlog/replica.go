package raftlog

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/internal/support/delay"
)

const (
	maxInbox    = 64 << 20  // maximum bytes of queued incoming messages; Raft resends the ones that are dropped
	maxProposed = 128 << 20 // maximum bytes of queued proposals, and separately of uncommitted entries
	repairEvery = time.Second
)

// Replica runs Raft on a Store. It is safe for concurrent use.
type Replica struct {
	cfg      Config
	store    *Store
	logID    uint64
	self     Member
	replayTo uint64 // the store's commit index when the replica started

	wake     chan struct{} // signals that there is input for the session
	status   atomic.Pointer[Status]
	voters   atomic.Pointer[map[string]bool]
	applyErr atomic.Pointer[error]
	leaving  atomic.Bool
	yielding atomic.Bool
	left     chan struct{} // closed when Leave or Yield may return
	leftOnce sync.Once
	removed  bool // valid once left is closed

	// Only Run's goroutine uses these.
	lastWrite time.Duration // duration of the last synced write
	slowAt    time.Time     // when a sync was last slow; zero if the disk is not slow

	mu           sync.Mutex // guards the rest
	inbox        []message
	inboxSize    int
	proposals    [][]byte
	proposedSize int
	openTerm     uint64 // the last term in which proposals were accepted
	closed       bool   // openTerm no longer accepts proposals
}

// New returns a replica of the log in cfg.Store.
func New(cfg Config) *Replica {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	c, _ := cfg.Store.view()
	r := &Replica{
		cfg: cfg, store: cfg.Store, logID: c.log, self: c.self, replayTo: c.commit,
		wake: make(chan struct{}, 1), left: make(chan struct{}), closed: true,
	}
	r.status.Store(&Status{Term: c.term, Members: c.base.members, Voter: isVoter(c.base.members, c.self.ID)})
	r.voters.Store(new(map[string]bool))
	return r
}

// Run runs the replica. It returns nil when ctx ends, ErrSealed if the log is sealed, and ErrLost
// if the log is lost or after a panic. It may be called only once. The table shows its parts, what
// they do, and how long they run:
//
//	apply    calls Config.Apply                      until Run returns
//	session  owns Raft's state, on this goroutine    until the disk fails or the leader resigns; then another one starts
//	write    saves the log                           with its session; on a hung disk it outlives Run
//	copy     calls Config.Copy                       with its session
func (r *Replica) Run(ctx context.Context) error {
	defer r.finishLeave(false)
	c, _ := r.store.view()
	switch {
	case c.sealed:
		return ErrSealed
	case c.lost || c.log == 0:
		return ErrLost
	}
	r.store.setApplied(c.base)
	running, stop := context.WithCancelCause(ctx)
	var applying sync.WaitGroup
	applying.Go(func() { stop(r.applyCommitted(running)) })
	stop(r.runSessions(running))
	applying.Wait()
	r.publish(r.idleStatus(nil))

	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	if err := context.Cause(running); errors.Is(err, ErrLost) {
		return errors.Join(err, r.store.markLost(last))
	}
	if err := r.store.sync(last); err != nil {
		r.cfg.Logger.Warn("cannot sync the log of strict decisions before stopping", "err", err)
	}
	return nil
}

// runSessions runs one session after another, restarting Raft from the store after a resignation or
// a disk failure. To the other members, each new session looks like a restart of the node.
func (r *Replica) runSessions(ctx context.Context) error {
	resigned := false
	for r.awaitDisk(ctx) {
		err := runSession(ctx, r, resigned)
		r.closeTerm()
		r.takeProposals()
		resigned = true
		switch {
		case errors.Is(err, ErrLost):
			return err
		case err != nil && ctx.Err() == nil:
			r.reportDisk(err)
			delay.Sleep(ctx, repairEvery)
		default:
			r.publish(r.idleStatus(nil))
		}
	}
	return nil
}

// awaitDisk returns true once the whole log is synced, or false when ctx ends.
func (r *Replica) awaitDisk(ctx context.Context) bool {
	for ctx.Err() == nil {
		began := time.Now()
		attempt, cancel := context.WithTimeout(ctx, maxHungAfter)
		err := r.store.sync(attempt)
		cancel()
		if err == nil {
			r.lastWrite = time.Since(began)
			r.noteSync(r.lastWrite)
			if r.Status().Err != nil {
				r.cfg.Logger.Info("the log of strict decisions can be written again")
				r.takeInbox() // discard the messages, which become stale while the disk is failing
			}
			return true
		}
		if ctx.Err() == nil {
			r.reportDisk(err)
			delay.Sleep(ctx, repairEvery)
		}
	}
	return false
}

func (r *Replica) reportDisk(err error) {
	if r.Status().Err == nil {
		r.cfg.Logger.Error("the log of strict decisions cannot be written; this node does not vote until its disk works again", "err", err)
	}
	r.publish(r.idleStatus(err))
	if r.leaving.Load() || r.yielding.Load() {
		r.finishLeave(false)
	}
}

// Receive queues a message, and does not keep msg. It never blocks, and ignores messages of other logs.
func (r *Replica) Receive(msg []byte) {
	m, err := decodeMessage(msg)
	if err != nil || m.log != r.logID || m.from.Node == r.self.Node {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.inboxSize < maxInbox {
		r.inbox = append(r.inbox, m)
		r.inboxSize += len(msg) + entryOverhead*(2+len(m.raft.GetEntries()))
		notify(r.wake)
	}
}

func (r *Replica) takeInbox() []message {
	r.mu.Lock()
	defer r.mu.Unlock()
	inbox := r.inbox
	r.inbox, r.inboxSize = nil, 0
	return inbox
}

// Propose queues an entry without blocking, and retains data. The committed proposals of a term
// must be a prefix of all its proposals, so a leader that has to drop one rejects all later ones
// and resigns.
func (r *Replica) Propose(term uint64, data []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || term != r.openTerm {
		return ErrDropped
	}
	notify(r.wake)
	if len(data) > MaxEntry || r.proposedSize > maxProposed {
		r.closed = true
		return ErrDropped
	}
	r.proposals = append(r.proposals, data)
	r.proposedSize += entryOverhead + len(data)
	return nil
}

func (r *Replica) takeProposals() (term uint64, proposals [][]byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	proposals = r.proposals
	r.proposals, r.proposedSize = nil, 0
	return r.openTerm, proposals
}

// open starts accepting proposals for a term. It returns false if that term has already been closed.
func (r *Replica) open(term uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if term > r.openTerm {
		r.openTerm, r.closed = term, false
		r.proposals, r.proposedSize = nil, 0
	}
	return !r.closed
}

func (r *Replica) closeTerm() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
}

// SetVoters sets the nodes that should vote, whether or not they are reachable. A leader adds the
// listed nodes that run a replica, and removes all other members. An empty list keeps the current
// members. A replica without a leader announces itself to these nodes.
func (r *Replica) SetVoters(nodes []string) {
	voters := make(map[string]bool, len(nodes))
	for _, node := range nodes {
		voters[node] = true
	}
	if !maps.Equal(voters, *r.voters.Load()) {
		r.voters.Store(&voters)
		notify(r.wake)
	}
}

// Leave hands over leadership, and asks for this replica to be removed from the log's members. It
// returns when that has happened, when the other voters need this replica's vote, or when ctx ends.
// The replica does not join again.
func (r *Replica) Leave(ctx context.Context) (removed bool) {
	r.leaving.Store(true)
	notify(r.wake)
	select {
	case <-r.left:
		return r.removed
	case <-ctx.Done():
		return false
	}
}

// Yield hands over leadership, but keeps this replica's vote. It returns when the replica does not
// lead, or when ctx ends. The replica does not lead again.
func (r *Replica) Yield(ctx context.Context) {
	r.yielding.Store(true)
	notify(r.wake)
	select {
	case <-r.left:
	case <-ctx.Done():
	}
}

func (r *Replica) finishLeave(removed bool) {
	r.leftOnce.Do(func() {
		r.removed = removed
		close(r.left)
	})
}

// Status returns the current state, at the cost of an atomic load.
func (r *Replica) Status() Status { return *r.status.Load() }

// idleStatus is the status of a replica without a leader.
func (r *Replica) idleStatus(err error) Status {
	c, applied := r.store.view()
	return Status{
		Term: c.term, Members: applied.members, Voter: isVoter(applied.members, r.self.ID), Replayed: applied.index >= r.replayTo,
		Slow: !r.slowAt.IsZero(), Err: err,
	}
}

func (r *Replica) publish(s Status) {
	old := r.status.Load()
	sameLeader := s.Term == old.Term && s.Leader == old.Leader && s.Leading == old.Leading
	sameProgress := s.CaughtUp == old.CaughtUp && s.Replayed == old.Replayed
	sameDisk := s.Slow == old.Slow && errors.Is(s.Err, old.Err)
	if sameLeader && sameProgress && sameDisk && slices.Equal(s.Members, old.Members) {
		return
	}
	r.status.Store(new(s))
	if r.cfg.Changed != nil {
		r.cfg.Changed()
	}
}
