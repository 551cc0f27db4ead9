package replay

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/accesslog"
	"github.com/openclaw/edge/node/internal/request/key"
)

// A bucket that refills completely within quickFill is so small that the timing of requests within
// one second matters. For such limits, timestamps in whole seconds make the result imprecise.
const quickFill = 10 * time.Second

// warnings returns what may make a report misleading.
func warnings(logs []*accesslog.Log, p *player, r *Report) (all []string) {
	for _, log := range logs {
		if log.Lines > 0 && log.Skipped == log.Lines {
			all = append(all, fmt.Sprintf("no line of %s has a request; %s", log.Name, formatAdvice))
		}
		for _, warning := range log.Stream.Warnings() {
			all = append(all, log.Name+": "+warning)
		}
		if log.Late > 0 {
			all = append(all, fmt.Sprintf("%s: late lines were not played (%d); the first is line %d, which is %v behind line %d; "+
				"remove that line if its time is wrong, pass each log as a file of its own, or sort it",
				log.Name, log.Late, log.FirstLate, log.FirstLateBy, log.FirstAhead))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.wanted.Fields)) {
		isHeader := name != strings.ToLower(name)
		if isHeader && name != "X-Forwarded-For" && !slices.Contains(p.wanted.Headers, name) {
			all = append(all, fmt.Sprintf("--field %s has no effect, as no limit reads that header; the other names are time, ip, method, host, uri and status", name))
		}
	}
	all = append(all, p.warnings()...)
	for i, t := range p.tallies {
		all = append(all, t.warnings(p.hasFraction)...)
		all = append(all, suggestionWarnings(&r.Limits[i])...)
	}
	return all
}

// warnings returns the signs that the log does not describe the requests as a node would see them.
func (p *player) warnings() (all []string) {
	if p.fromProxies > 0 && slices.ContainsFunc(p.tallies, (*tally).isByAddress) {
		all = append(all, fmt.Sprintf("the client is a trusted proxy in %d of the requests, which limits count as its own, and bans leave out; "+
			"if the log has X-Forwarded-For, locate it with --format or --field X-Forwarded-For=FIELD", p.fromProxies))
	}
	for i, name := range p.wanted.Headers {
		isExplained := slices.ContainsFunc(p.tallies, func(t *tally) bool { return t.unknown[lacks("the header "+name, name)] > 0 })
		if !p.hasValue[i] && !isExplained {
			all = append(all, "no request in the log has the header "+name+"; if the server does not log it, the limits that read it are misjudged")
		}
	}
	return all
}

func (t *tally) isByAddress() bool {
	return slices.ContainsFunc(keyParts(t.limit), func(p key.Part) bool { return p.Source == key.IP })
}

func suggestionWarnings(l *LimitReport) []string {
	switch {
	case l.Suggested > l.Needed.P99:
		return []string{fmt.Sprintf("%s: many keys send only a few requests, as crawlers do, so the suggested capacity is above p99; "+
			"check that the busier keys are visitors", l.Limit)}
	case l.Suggested > 0 && l.Suggested <= crawlerNeed && l.Suggested < l.Needed.Max:
		return []string{fmt.Sprintf("%s: nearly all keys send only a few requests, as crawlers do, so the suggested capacity may be too small "+
			"for a visitor to load a page", l.Limit)}
	}
	return nil
}

func (t *tally) warnings(hasFraction bool) (all []string) {
	d := t.limit
	for _, reason := range slices.Sorted(maps.Keys(t.unknown)) {
		all = append(all, fmt.Sprintf("%s: %d unknown: %s", d.Name, t.unknown[reason], reason))
	}
	if t.preflights > 0 && d.CountWhen == nil {
		all = append(all, fmt.Sprintf("%s: OPTIONS requests were counted (%d); if your proxy or middleware skips CORS preflights, "+
			"replay with unless: {method: OPTIONS}", d.Name, t.preflights))
	}
	fillsQuickly := d.Window == crdt.NoWindow && d.Capacity > 0 && d.Rate.Time(d.Capacity) <= quickFill
	if d.Sliding > 0 {
		fillsQuickly = d.Sliding <= quickFill
	}
	if fillsQuickly && !hasFraction && t.requests > 0 {
		all = append(all, d.Name+": its bucket fills within 10 s, but the log's times are whole seconds, so denials and needed capacities are approximate")
	}
	if address, ok := t.mostDeniedAddress(); ok && isPrivate(address) {
		all = append(all, fmt.Sprintf("%s: the most denied address, %s, is private; it may be your own proxy or health check", d.Name, address))
	}
	return all
}

// mostDeniedAddress returns the address in the most denied key, if there is one. For an IPv6
// network, it returns the first address.
func (t *tally) mostDeniedAddress() (netip.Addr, bool) {
	parts := keyParts(t.limit)
	at := slices.IndexFunc(parts, func(p key.Part) bool { return p.Source == key.IP })
	if at < 0 || t.denied == 0 {
		return netip.Addr{}, false
	}
	values := key.Split(len(parts), t.deniedKeys()[0].Key, nil)
	if at >= len(values) {
		return netip.Addr{}, false
	}
	address, _, _ := strings.Cut(values[at], "/")
	return key.ParseAddr(address)
}

// isPrivate reports whether an address is private, loopback or link-local. The unspecified address
// counts too, because it is the first address of the network that contains ::1.
func isPrivate(a netip.Addr) bool {
	return a.IsPrivate() || a.IsLoopback() || a.IsLinkLocalUnicast() || a.IsUnspecified()
}
