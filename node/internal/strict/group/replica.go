package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/openclaw/edge/node/internal/strict/founding"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
)

var errCannotApply = errors.New("it cannot apply an entry of their log")

// replica is one run of this node's replica.
type replica struct {
	*raftlog.Replica
	log      uint64
	cancel   context.CancelFunc
	stopping atomic.Bool
	voters   []string // as last passed to SetVoters; Group.mu guards it
}

// Propose appends an entry to the log. It returns false if this node is not the leader of term t.
func (g *Group) Propose(t Term, data []byte) bool {
	r := g.replica.Load()
	return r != nil && r.log == t.Log && r.Propose(t.Number, data) == nil
}

func (g *Group) replicaStatus() raftlog.Status {
	r := g.replica.Load()
	if r == nil || r.stopping.Load() {
		return raftlog.Status{}
	}
	return r.Status()
}

// Replayed reports whether this node has finished applying the committed entries of its stored log
// after the start. It is also true if there is no log, if the log had to be discarded, or if an
// entry failed to apply, which the replica then retries.
func (g *Group) Replayed() bool {
	select {
	case <-g.data.Store.Loaded():
		return g.replayed.Load() || g.data.Store.Info().Log == 0
	default:
		return false
	}
}

// replay applies the stored entries up to the index upTo, and returns the index of the last one
// that it applied. No replica may be running.
func (g *Group) replay(ctx context.Context, upTo uint64) (applied uint64, err error) {
	select {
	case g.applying <- struct{}{}:
		defer func() { <-g.applying }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	defer func() { // recover as a replica does; otherwise a bad entry would crash the process at every start
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: panic: %v", errCannotApply, p)
		}
	}()
	log := g.data.Store.Info().Log
	for _, e := range g.data.Store.Entries() {
		if e.Index > upTo {
			break
		}
		if err := g.machine.Apply(Term{Log: log, Number: e.Term}, e.Data); err != nil {
			return applied, err
		}
		applied = e.Index
	}
	return applied, nil
}

// superviseReplica runs the replica while the saved state allows it, and tells it who should vote.
func (g *Group) superviseReplica(ctx context.Context) {
	r := g.replica.Load()
	allowed := g.active && g.saved.Runs() && g.disk.origin == nil
	switch {
	case r == nil && allowed:
		g.startReplica(ctx)
	case r == nil:
	case allowed:
		g.setVoters(r)
	default:
		r.stopping.Store(true)
		r.cancel()
	}
}

func (g *Group) startReplica(ctx context.Context) {
	select {
	case g.applying <- struct{}{}:
	default:
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	r, replayedTo := &replica{log: logID(g.saved.Log), cancel: cancel}, g.replayedTo
	r.Replica = raftlog.New(raftlog.Config{
		Store: g.data.Store, Logger: g.cfg.Log, Send: g.sendToReplica, Copy: g.copyFromNode, Changed: g.Wake,
		Apply: func(e raftlog.Entry) error {
			if e.Index <= replayedTo {
				return nil
			}
			if err := g.machine.Apply(Term{Log: r.log, Number: e.Term}, e.Data); err != nil {
				return fmt.Errorf("%w: %w", errCannotApply, err)
			}
			return nil
		},
		Skipped: func(_, _ uint64) { g.machine.Skipped() },
		Alone:   func() bool { return len(g.cfg.Peers.View().Members) == 1 },
	})
	g.setVoters(r)
	g.replica.Store(r)
	g.background(func() error {
		defer g.machine.Skipped()
		return r.Run(ctx)
	}, func(err error) {
		cancel()
		<-g.applying
		g.replica.Store(nil)
		if err != nil {
			g.cfg.Log.Error("the log of strict limits has failed on this node, which will join it again", "err", err)
			g.retire()
		}
	})
}

// setVoters tells the replica that the log should have the same voters as the cluster. Without a
// majority, this node's list of the cluster's voters may be out of date, so it passes an empty
// list, which keeps the current members.
func (g *Group) setVoters(r *replica) {
	var voters []string
	majority := g.cfg.Refill.State.Load().Majority
	for _, m := range g.view.Members {
		if majority && m.Votes && !m.NonVoter {
			voters = append(voters, m.Name)
		}
	}
	if !slices.Equal(voters, r.voters) {
		r.voters = voters
		r.SetVoters(voters)
	}
}

func (g *Group) copyFromNode(ctx context.Context, node string) error {
	m, ok := g.memberNamed(node)
	if !ok {
		return errNoMember
	}
	return g.data.Copier.Copy(ctx, m)
}

func votersOf(members []raftlog.Member) (voters []founding.Voter) {
	for _, m := range members {
		if !m.Learner {
			voters = append(voters, founding.Voter{Name: m.Node, ID: m.ID})
		}
	}
	return voters
}
