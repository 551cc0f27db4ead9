package group

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/strict/codec"
	"github.com/openclaw/edge/node/internal/strict/founding"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
)

const (
	applyAllTimeout = 30 * time.Second
	maxRetryPause   = 4 * time.Second
)

var errOtherSeal = errors.New("strict: this node's log is not sealed with that ballot")

// transfer collects the initial state of a log, for a Merge or a Join.
type transfer struct {
	step   founding.Step
	cancel context.CancelFunc
	done   bool
}

// takeStep carries out the next step of the founding protocol.
func (g *Group) takeStep(ctx context.Context) {
	if !g.canShowSaved() {
		return
	}
	step := g.view.Next()
	if t := g.transfer; t != nil && !g.isWanted(t, step) {
		t.cancel()
		g.transfer = nil
	}
	switch step.Action {
	case founding.Propose:
		if g.data.Limiter.HasStrict() {
			g.proposed = step.Log.Ballot
			g.seal(step.Log)
		}
	case founding.Seal:
		g.seal(step.Log)
	case founding.Abandon:
		g.proposed = founding.Ballot{}
		g.Wake()
	case founding.Merge, founding.Join:
		if g.transfer == nil {
			g.startTransfer(ctx, step)
		} else if g.transfer.done {
			g.join(g.transfer.step)
			g.transfer = nil
		}
	}
}

func (g *Group) seal(proposal founding.Log) {
	g.cfg.Log.Debug("sealing the log of strict limits", "ballot", proposal.Ballot.Number, "voters", len(proposal.Voters))
	g.saved.Accept(proposal)
	g.disk.dirty = true
}

// isWanted reports whether transfer t still matches the next step, and can still succeed.
func (g *Group) isWanted(t *transfer, next founding.Step) bool {
	if t.step.Action != next.Action || t.step.Log.Ballot != next.Log.Ballot {
		return false
	}
	return t.done || !slices.ContainsFunc(t.step.Sources, func(m founding.Member) bool {
		p := g.peers[m.Writer]
		return p == nil || p.isSilent()
	})
}

func (g *Group) startTransfer(ctx context.Context, step founding.Step) {
	ctx, cancel := context.WithCancel(ctx)
	t, pause := &transfer{step: step, cancel: cancel}, g.retryPause
	g.transfer = t
	g.view.Attempt++
	g.background(func() error {
		defer cancel()
		select {
		case <-time.After(pause):
			return g.collect(ctx, step)
		case <-ctx.Done():
			return ctx.Err()
		}
	}, func(err error) {
		switch {
		case g.transfer != t:
		case err == nil:
			t.done, g.retryPause = true, 0
		default:
			level := slog.LevelDebug
			if pause < maxRetryPause && 2*pause >= maxRetryPause { // warn only once, when the backoff reaches its maximum
				level = slog.LevelWarn
			}
			g.cfg.Log.Log(ctx, level, "cannot copy the state of strict limits; retrying", "err", err)
			g.transfer, g.retryPause = nil, min(max(2*pause, tickEvery), maxRetryPause)
		}
	})
}

// collect merges the state of a step's sources into this node's state, and syncs it.
func (g *Group) collect(ctx context.Context, step founding.Step) error {
	for _, m := range step.Latest {
		if err := g.requestApplyAll(ctx, m.Writer, step.Log.Ballot); err != nil {
			return err
		}
	}
	copies, copying := errgroup.WithContext(ctx)
	for _, source := range step.Sources {
		copies.Go(func() error {
			m, ok := g.member(source.Writer)
			if !ok {
				return errNoMember
			}
			if step.Action == founding.Merge { // one sync covers all sources
				return g.data.Copier.Merge(copying, m)
			}
			return g.data.Copier.Copy(copying, m)
		})
	}
	if err := copies.Wait(); err != nil || step.Action == founding.Join {
		return err
	}
	return g.data.Copier.Sync(ctx)
}

func (g *Group) requestApplyAll(ctx context.Context, writer uint64, b founding.Ballot) error {
	if writer == g.cfg.Writer {
		return g.applyAll(ctx, b)
	}
	m, ok := g.member(writer)
	if !ok {
		return errNoMember
	}
	ctx, cancel := context.WithTimeout(ctx, applyAllTimeout)
	defer cancel()
	_, err := g.cfg.Peers.Call(ctx, m, peerapi.MethodApplyAll, appendBallot(nil, b))
	return err
}

func (g *Group) answerApplyAll(request []byte) ([]byte, error) {
	r := codec.NewReader(request)
	b := readBallot(r)
	if r.Err() != nil {
		return nil, r.Err()
	}
	ctx, cancel := context.WithTimeout(context.Background(), silence)
	defer cancel()
	return nil, g.applyAll(ctx, b)
}

// applyAll applies all entries of a replica that has been stopped for a new log, because any of
// them may have been committed.
func (g *Group) applyAll(ctx context.Context, b founding.Ballot) error {
	g.mu.Lock()
	sealed := len(g.saved.Seals) > 0 && g.saved.Seal().Ballot == b
	g.mu.Unlock()
	if !sealed {
		return errOtherSeal
	}
	_, err := g.replay(ctx, math.MaxUint64)
	return err
}

// join replaces this node's replica with one of a log whose initial state it has synced.
func (g *Group) join(step founding.Step) {
	l := step.Log
	if step.Action == founding.Merge {
		l.Used = l.Used || l.Base > 0 && len(step.Latest) == 0 // a term without a log may have decided requests too
		g.cfg.Log.Info("founding a log for strict limits", "voters", len(l.Voters), "earlier_logs", len(step.Latest))
	}
	voters := g.saved.Join(l, raftlog.NewID())
	origin := &raftlog.Origin{Log: logID(l), Self: raftlog.Member{ID: g.saved.Self.ID, Node: g.cfg.Node}, Term: l.Base}
	for _, v := range voters {
		origin.Voters = append(origin.Voters, raftlog.Member{ID: v.ID, Node: v.Name})
	}
	g.disk.origin, g.disk.dirty = origin, true
	g.replayedTo = 0
	g.establishment.established, g.establishment.joined = true, true
}
