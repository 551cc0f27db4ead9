package group

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/internal/strict/founding"
)

// outage tracks a period without a leader, and the last warning about it. Some messages call the leader the coordinator, as the API does.
type outage struct {
	since    time.Time // when this node last reached a leader, or needed none
	warned   string
	warnedAt time.Time
}

// reason is why there is no leader.
type reason struct {
	text    string
	forData bool
}

// Unavailable says why this node denies all requests to strict limits, or returns "". An ordinary election is too short to be reported.
func (g *Group) Unavailable() string {
	why := g.why.Load()
	if why == nil || g.route.Load().isAvailable() {
		return ""
	}
	return "this node denies all requests to strict limits, because " + why.text
}

// waitsForData reports whether this node denies requests to strict limits because it may have missed some of their data.
func (g *Group) waitsForData() bool {
	why := g.why.Load()
	return why != nil && why.forData && !g.route.Load().isAvailable()
}

// isBlocked reports whether this node has been waiting for data for longer than a request's Deadline.
func (g *Group) isBlocked() bool { return g.waitsForData() && time.Since(g.outage.since) > Deadline }

// noteOutage records why there is no leader, and logs the reason once the outage has lasted longer than an election. waitsFor describes the
// data that this node lacks, if any.
func (g *Group) noteOutage(waitsFor string) {
	o, now := &g.outage, time.Now()
	idle := !g.data.Limiter.HasStrict() || !g.data.Limiter.CaughtUp()
	if idle || g.own.route.isAvailable() {
		if o.warned != "" && !idle {
			g.cfg.Log.Info("strict limits have a leader again", "coordinator", g.Coordinator())
		}
		*o = outage{}
		g.why.Store(nil)
		return
	}
	if o.since.IsZero() {
		o.since = now
	}
	lasts := now.Sub(o.since) > Deadline && !g.leaving
	why := g.explain(waitsFor)
	if !lasts && !why.forData {
		g.why.Store(nil)
		return
	}
	g.why.Store(&why)
	text := g.Unavailable()
	if lasts && text != o.warned && now.Sub(o.warnedAt) > Deadline {
		o.warned, o.warnedAt = text, now
		g.cfg.Log.Warn(text)
	}
}

func (g *Group) explain(waitsFor string) reason {
	if waitsFor != "" {
		return reason{waitsFor, true}
	}
	var o founding.Obstacles
	if g.active {
		o = g.view.Obstacles()
	}
	gone := slices.DeleteFunc(slices.Clone(o.Missing), g.cfg.Refill.State.Load().HasLinkTo)
	if len(gone) > 0 { // name only these: the forget command rejects nodes that still have a link, which may only be slow
		o.Missing = gone
	}
	err, replicaErr := g.diskFailure(), g.replicaStatus().Err
	switch {
	case o.Met && len(o.Missing) > 0:
		return reason{fmt.Sprintf("two clusters have met, and it needs the usage from %s; %s", names(o.Missing), g.startOrForget(o.Missing)), true}
	case len(o.Leavers) > 0:
		return reason{fmt.Sprintf("several voters stopped together, and %s may have continued apart; %s", names(o.Leavers), g.startOrForget(o.Leavers)), true}
	case o.Met:
		return reason{"two clusters have met, and " + g.missingVoters(o), true}
	case err != nil:
		return reason{text: fmt.Sprintf("they have no leader, and it cannot write to its data directory (%v); repair the disk", err)}
	case replicaErr != nil:
		return reason{text: fmt.Sprintf("they have no leader, and %v; check that all nodes have the same limits", replicaErr)}
	}
	return reason{text: g.missingVoters(o)}
}

// missingVoters returns a message that names the members whose absence or failing disk prevents the election of a leader.
func (g *Group) missingVoters(o founding.Obstacles) string {
	switch {
	case g.hears(func(s *status) bool { return s.Fit }):
	case len(o.Failing) > 0:
		return fmt.Sprintf("they have no leader: %s cannot write to the data directory; repair the disk", names(o.Failing))
	case len(o.Missing) > 0:
		return fmt.Sprintf("they have no leader: it does not reach %s, which may have usage that the other voters lack; %s", names(o.Missing), g.startOrForget(o.Missing))
	}
	// The test of rolling upgrades matches the start of this text, so keep the wording.
	return "they have no coordinator yet: the voters are still loading or copying their data"
}

// maxNames is the maximum number of nodes that a message lists.
const maxNames = 20

// startOrForget returns the advice for missing nodes. It ends with the command, so that an operator can copy it.
func (g *Group) startOrForget(missing []string) string {
	command := "openclaw-edge forget " + strings.Join(missing[:min(len(missing), maxNames)], " ")
	if !g.cfg.Refill.State.Load().Majority {
		command += " --force"
	}
	return "start or reconnect the missing nodes; only if they are permanently gone, run: " + command
}

func names(all []string) string {
	if len(all) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxNames], ", "), len(all)-maxNames)
	}
	return strings.Join(all, ", ")
}
