package group

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/openclaw/edge/node/internal/strict/founding"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
)

const (
	saveHungAfter  = 2 * time.Second
	saveRetryAfter = 250 * time.Millisecond
)

var errSaveHung = errors.New("the disk does not respond")

// disk tracks the writing of Group.saved, which raftlog.Store keeps next to the log as Info.Note.
type disk struct {
	dirty   bool
	origin  *raftlog.Origin // if not nil, the next write replaces the stored replica with a new one from this origin
	writing bool
	began   time.Time // when the last write started
	err     error     // the result of the last write
}

func (d *disk) isClean() bool { return !d.dirty && !d.writing }

func (g *Group) diskFailure() error {
	if g.disk.writing && time.Since(g.disk.began) > saveHungAfter {
		return errSaveHung
	}
	replicaErr := g.replicaStatus().Err
	if errors.Is(replicaErr, errCannotApply) {
		replicaErr = nil
	}
	return cmp.Or(g.disk.err, replicaErr, g.data.Journal.Err(), g.termFile.Failure())
}

// load replays the stored log and restores the saved state of the previous run.
func (g *Group) load(ctx context.Context) {
	defer g.replayed.Store(true)
	info := g.data.Store.Info()
	var replayedTo uint64
	if !g.IsLogVoid() {
		replayedTo, _ = g.replay(ctx, info.Commit) // if this fails, the replica retries the remaining entries, and reports the error
	}
	saved, err := decodeSaved(info.Note)

	g.mu.Lock()
	defer g.mu.Unlock()
	g.running, g.replayedTo = true, replayedTo
	if err != nil || g.IsLogVoid() {
		g.forget()
		g.disk.dirty = info.Log != 0 || info.Sealed
		return
	}
	g.saved = saved
	renamed := saved.Self.Name != g.cfg.Node
	if renamed { // this node takes over from the node whose disk it has, which will not return
		g.saved.Self.Name, g.saved.Left = g.cfg.Node, false
	}
	lost := info.Lost || info.Log != logID(saved.Log)
	if renamed || lost || g.cfg.NonVoter {
		g.retire()
	}
}

// forget resets the saved state to that of a node that has never been part of a log.
func (g *Group) forget() {
	g.saved = founding.Saved{Self: founding.Voter{Name: g.cfg.Node, ID: raftlog.NewID()}}
	g.disk.dirty = true
}

// retire gives up this node's Raft ID, if it has used it.
func (g *Group) retire() {
	if g.saved.Log.Exists() || len(g.saved.Seals) > 0 {
		g.saved.Retire(raftlog.NewID())
		g.disk.dirty = true
	}
}

// updateSaved updates the saved state with what this node has learned since the last tick.
func (g *Group) updateSaved() {
	if g.evicted.Swap(false) {
		g.retire()
	}
	if !g.saved.Log.Exists() {
		return
	}
	used := func(s *status) bool { return s.Log.Used && s.Log.Ballot == g.saved.Log.Ballot }
	if !g.saved.Log.Used && (g.used.Load() || g.hears(used)) {
		g.saved.Log.Used = true
		g.disk.dirty = true
	}
	for _, p := range g.peers {
		if p.isHeard() && g.saved.Meet(&p.status.Status) {
			g.disk.dirty = true
		}
	}
	continuesWithout := func(s *status) bool {
		return s.route.appliesLog() && g.saved.CanJoin(s.Log) && !founding.Lists(s.Current().Voters, g.cfg.Node)
	}
	if g.cfg.NonVoter && g.hears(continuesWithout) {
		g.forget()
	}
}

// save starts writing the saved state in the background, if a write is due. The main loop never
// waits for the disk.
func (g *Group) save(ctx context.Context) {
	d := &g.disk
	if !d.dirty || d.writing || d.err != nil && time.Since(d.began) < saveRetryAfter {
		return
	}
	if r := g.replica.Load(); r != nil && r.stopping.Load() {
		return
	}
	saved, origin := g.saved, d.origin
	d.dirty = false
	d.writing = true
	d.began = time.Now()
	g.background(func() error { return g.write(ctx, saved, origin) }, func(err error) {
		switch {
		case err != nil && d.err == nil && ctx.Err() == nil:
			g.cfg.Log.Error("cannot write the log of strict limits, so this node does not vote on them; repair the disk", "err", err)
		case err == nil && d.err != nil:
			g.cfg.Log.Info("the log of strict limits can be written again")
		}
		d.writing, d.err = false, err
		if err != nil {
			d.dirty = true
		} else if d.origin == origin {
			d.origin = nil
		}
	})
}

func (g *Group) write(ctx context.Context, saved founding.Saved, origin *raftlog.Origin) error {
	if err := g.discardVoidLog(ctx); err != nil {
		return err
	}
	store, note := g.data.Store, encodeSaved(&saved)
	switch {
	case origin != nil:
		o := *origin
		o.Note = note
		return store.Create(ctx, o)
	case saved.Runs():
		return store.SetNote(ctx, note)
	case !saved.Log.Exists() && len(saved.Seals) == 0:
		return store.Discard(ctx)
	}
	return store.Seal(ctx, note)
}
