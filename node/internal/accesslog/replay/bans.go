package replay

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/accesslog"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/denials"
)

var reasonNoStatus = lacks("the response's status", "status")

// groupOf returns the group in which a limit with denied_by sees the most of the limits that it
// names, or "" for any other limit.
func groupOf(ban *crdt.Definition, limits []crdt.Definition) (best string) {
	if ban.CountWhen == nil {
		return ""
	}
	most := 0
	for _, name := range ban.Groups {
		seen := 0
		for i := range limits {
			if slices.Contains(ban.CountWhen.DeniedBy, limits[i].Name) && slices.Contains(limits[i].Groups, name) {
				seen++
			}
		}
		if seen > most {
			best, most = name, seen
		}
	}
	return best
}

// addCompanions completes the group of a limit that is played alone, if it counts the denials of
// other limits.
func (p *player) addCompanions(g *group) {
	ban := g.members[0]
	name := groupOf(ban.limit, p.limits)
	for i := range p.limits {
		if d := &p.limits[i]; !d.PlanEntry && d.Name != ban.limit.Name && slices.Contains(d.Groups, name) {
			t := newTally(d, &p.wanted)
			t.isCompanion = true
			g.members = append(g.members, t)
		}
	}
}

// unknownDenial returns why the log cannot tell whether a limit in the denied_by of ban denies an
// entry, or "".
func (g *group) unknownDenial(ban *tally) string {
	for _, t := range g.members {
		if t.skipped != "" && t.skipped != reasonNoKey && slices.Contains(ban.limit.CountWhen.DeniedBy, t.limit.Name) {
			return "it counts the denials of " + t.limit.Name + ", but " + t.skipped
		}
	}
	return ""
}

// countBans counts the decided request in the limits with count_when, and notes the keys that are
// banned from then on.
func (p *player) countBans(g *group, e *accesslog.Entry) {
	var last *tally
	for i, t := range p.askers {
		a := &p.asks[i]
		if t.limit.CountWhen == nil {
			continue
		}
		counts, needsStatus := decision.Counts(&p.request, p.asks, i, e.Status)
		reason := g.unknownDenial(t)
		if needsStatus {
			reason = reasonNoStatus
		}
		if reason != "" && a.Allowed && t != last {
			t.requests--
			t.unknown[reason]++
		}
		last = t
		isBanned := counts && g.limiter.Count(a.Limit, a.Key, denials.Cause{}) && isDenied(g.limiter, a)
		if t.isCompanion {
			continue
		}
		k := t.getOrCreate(a.Key)
		k.isBanned = k.isBanned || isBanned || !a.Allowed
		p.countTwin(i, e.Status)
	}
}

// isDenied reports whether a ban would deny the next request of an ask's key. It starts no lockout.
func isDenied(n *limiter.Limiter, a *limiter.Ask) bool {
	asks := []limiter.Ask{{Key: a.Key, Report: true, Decision: limiter.Decision{Limit: a.Limit, Cost: 1}}}
	n.DrawHere(asks)
	return !asks[0].Allowed
}

// countTwin counts ask i in the twin of its ban, if it would count with an unlimited capacity.
func (p *player) countTwin(i, status int) {
	p.unbanned = append(p.unbanned[:0], p.asks...)
	a := &p.unbanned[i]
	for j := range p.unbanned {
		other := &p.unbanned[j]
		other.Allowed = other.Allowed || other.Limit.CountWhen != nil || a.Limit.CountWhen.DeniedBy == nil
	}
	if counts, _ := decision.Counts(&p.request, p.unbanned, i, status); counts {
		p.twins.Count(p.twins.Find(a.Limit.Name), a.Key, denials.Cause{})
	}
}
