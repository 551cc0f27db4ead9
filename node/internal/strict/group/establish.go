package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/strict/codec"
)

// A node without data cannot distinguish "nothing was used" from "I have not seen the data". It may
// therefore found a log only once it is established: it has copied from an established node, or has
// verified that there is no such node and that its stores have no data. Nodes of a cluster without
// strict limits do this too, so that adding a strict limit years later does not depend on a join
// list that was correct only at the first start.

var errStarting = errors.New("strict: this node has not loaded its data yet")

// establishment tracks this node's progress toward being established.
type establishment struct {
	established bool
	checked     bool            // the stored value of established was reset if the member list did not survive the restart
	joined      bool            // this run has copied the state of a log
	source      string          // the member that this node has copied from to become established
	isNew       map[uint64]bool // by writer: whether the member has answered that it is new (not established)
	asking      map[uint64]bool
	askedAt     time.Time
	copying     bool
	copiedAt    time.Time // when the last attempt to copy ended
}

// answerEstablished responds with 1 if this node is established, and with 0 if it is new. The
// former voters follow, so that a node that copies from this one waits for them too.
func (g *Group) answerEstablished([]byte) ([]byte, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.establishment.checked {
		return nil, errStarting
	}
	return append(codec.Writer{}.Flags(&g.establishment.established), g.termFile.Election()...), nil
}

// hasData reports whether this node has copied the state of a log, or is established and has read
// the stores in its data directory.
func (g *Group) hasData() bool {
	e := &g.establishment
	return e.joined || e.established && len(g.cfg.Unread(true)) == 0
}

// establish takes the next step toward making sure that this node has not missed the cluster's
// data. It returns what this node waits for, or nil.
func (g *Group) establish(ctx context.Context) *Outage {
	if !g.data.Limiter.CaughtUp() {
		return nil
	}
	e := &g.establishment
	if !e.checked {
		e.established = g.saved.Runs() || e.established && !g.cfg.Peers.View().Founded
		e.checked = true
		e.isNew = map[uint64]bool{}
		e.asking = map[uint64]bool{}
	}
	if g.cfg.NonVoter || g.hasData() {
		return nil
	}
	if e.established {
		return &Outage{Cause: "it could not read the snapshots in its data directory; repair the disk"}
	}
	var searching string
	if !g.cfg.Isolated {
		searching = g.cfg.Peers.Searching() // called before the member list is read, so that the list has all nodes that the search found
	}
	unanswered, source := g.askMembers(ctx)
	unread := g.cfg.Unread(false)
	tooFew := g.tooFewMet()
	switch {
	case source != nil:
		g.copyToEstablish(ctx, *source)
		return &Outage{Cause: "it is copying the data from " + source.Node}
	case searching != "":
		return &Outage{Cause: searching}
	case tooFew != nil:
		return tooFew
	case len(unread) > 0:
		return &Outage{Cause: fmt.Sprintf("it has not read the store %s yet, which may have earlier usage; repair the store, or correct its settings and restart the node", strings.Join(unread, " and "))}
	case len(unanswered) > 0:
		return &Outage{Cause: fmt.Sprintf("it has no answer from %s, which may have earlier usage", names(unanswered)), Absent: unanswered}
	}
	e.established = true
	return nil
}

// tooFewMet says why a new node waits for more of gossip.voters, or returns nil. Only reachable
// members count, because a dead one may have returned under another name.
func (g *Group) tooFewMet() *Outage {
	a, wanted := g.cfg.Refill.State.Load(), int(g.cfg.Refill.Voters.Load())
	var met, missing []string
	for _, m := range g.cfg.Peers.View().Members {
		switch {
		case m.NonVoter:
		case a.Reaches(m.Node):
			met = append(met, m.Node)
		default:
			missing = append(missing, m.Node)
		}
	}
	if len(met) >= wanted {
		return nil
	}
	why := fmt.Sprintf("only %d of the %d voters in gossip.voters have met (%s), and the others may have earlier usage; "+
		"start them and check that gossip.join and the gossip key match, or lower gossip.voters", len(met), wanted, names(met))
	if len(missing) > 0 {
		why += "; it does not reach " + names(missing)
	}
	return &Outage{Cause: why, Absent: missing}
}

// askMembers asks the members whether they are established. It returns those that have not answered
// as new, and a reachable one that is established.
func (g *Group) askMembers(ctx context.Context) (unanswered []string, source *gossip.Member) {
	v, e := g.cfg.Peers.View(), &g.establishment
	due := time.Since(e.askedAt) >= statusEvery
	if due {
		e.askedAt = time.Now()
		maps.DeleteFunc(e.isNew, func(writer uint64, _ bool) bool {
			_, ok := g.member(writer)
			return !ok
		})
	}
	for _, m := range g.cfg.Refill.State.Load().Expected(v) {
		if m.Node == v.Self || m.NonVoter {
			continue
		}
		isNew, answered := e.isNew[m.Writer]
		if !isNew {
			unanswered = append(unanswered, m.Node)
		}
		switch {
		case v.At.Sub(m.ProvenAt) > silence:
		case answered && !isNew:
			source = &m
		case due && !e.asking[m.Writer]:
			g.ask(ctx, m)
		}
	}
	return unanswered, source
}

func (g *Group) ask(ctx context.Context, m gossip.Member) {
	e := &g.establishment
	e.asking[m.Writer] = true
	var established bool
	g.background(func() error {
		ctx, cancel := context.WithTimeout(ctx, max(silence, 3*m.RTT))
		defer cancel()
		response, err := g.cfg.Peers.Call(ctx, m, peerapi.MethodEstablished, nil)
		r := codec.NewReader(response)
		r.Flags(&established)
		if err := cmp.Or(err, r.Err()); err != nil {
			return err
		}
		return g.termFile.Inherit(r.Rest())
	}, func(err error) {
		delete(e.asking, m.Writer)
		if err == nil {
			e.isNew[m.Writer] = !established
		}
	})
}

// copyToEstablish copies the data of an established member, unless this node is about to join a
// log, which copies it too.
func (g *Group) copyToEstablish(ctx context.Context, from gossip.Member) {
	e := &g.establishment
	if !g.data.Limiter.HasStrict() { // without strict limits, gossip has already delivered all data
		e.established = true
		return
	}
	joining := g.hears(func(s *status) bool { return s.Led || s.Founding })
	if joining || e.copying || g.own.Failing || time.Since(e.copiedAt) < silence {
		return
	}
	e.copying = true
	g.background(func() error { return g.data.Copier.Copy(ctx, from) }, func(err error) {
		e.copying, e.copiedAt = false, time.Now()
		if err == nil {
			e.established, e.source = true, from.Node
		}
	})
}

// awaitsSource reports whether a founder must count this member as a voter, because it has its data
// from there. A node that started alone has given itself the only vote, and may not have learned the
// cluster's votes yet. Without its source, it would take itself for a quorum.
func (e *establishment) awaitsSource(member string) bool { return member == e.source && !e.joined }
