package observe

import (
	"fmt"
	"maps"
	"net/textproto"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/accesslog"
	"github.com/openclaw/edge/node/internal/request/observed"
)

const forwardedFor = api.AttrHeader + "x-forwarded-for"

// selection says which lines the limits of a node need, and which of their attributes.
type selection struct {
	limits   []observed.Limit
	config   accesslog.Config
	stream   *accesslog.Stream // reads observer.lines with config; nil before the first line
	byStatus map[int][]need    // has only the statuses that count
}

// need is an attribute that is described.
type need struct {
	attribute string
	kind      string // the attribute, or its prefix, such as api.AttrQuery
	name      string // what follows that prefix
	header    int    // the index in Entry.Headers of the header that has the attribute, or -1

	needsValue bool // a limit tests more than the attribute's presence

	lacking, advice string // the warning about a line without the attribute
}

func newSelection(limits []observed.Limit, fields map[string]string) *selection {
	s := &selection{limits: limits, config: accesslog.Config{Status: true, Fields: fields}, byStatus: map[int][]need{}}
	for status := 100; status <= 599; status++ {
		counting := slices.DeleteFunc(slices.Clone(limits), func(l observed.Limit) bool {
			return !(&crdt.CountWhen{Statuses: l.Statuses}).HasStatus(status)
		})
		if len(counting) > 0 {
			s.byStatus[status] = s.require(counting)
		}
	}
	return s
}

// require returns what to describe for these limits, and makes the parser read it.
func (s *selection) require(limits []observed.Limit) (needs []need) {
	var attributes, withheld []string
	for _, l := range limits {
		attributes = slices.Concat(attributes, l.Key, l.Conditions, l.Logged)
		withheld = append(withheld, s.forgeable(l)...)
	}
	slices.Sort(attributes)
	for _, attribute := range slices.Compact(attributes) {
		if !slices.Contains(withheld, attribute) {
			needs = append(needs, s.newNeed(attribute, limits))
		}
	}
	return needs
}

// forgeable returns the attributes of a limit's key that come from a header that no field names. A
// log has headers as the client sent them, so a client could have somebody else banned.
// X-Forwarded-For is safe, because the node reads only what its trusted proxies wrote.
func (s *selection) forgeable(l observed.Limit) []string {
	return slices.DeleteFunc(slices.Clone(l.Key), func(attribute string) bool {
		header := headerOf(attribute)
		return header == "" || attribute == forwardedFor || s.config.Fields[header] != ""
	})
}

func (s *selection) newNeed(attribute string, limits []observed.Limit) need {
	n := need{attribute: attribute, kind: strings.SplitAfterN(attribute, ".", 2)[0], header: -1}
	n.name = attribute[len(n.kind):]
	field := headerOf(attribute)
	switch n.kind {
	case api.AttrPeer:
		s.config.Peer = true
		s.config.ForwardedFor = true
		field = "ip"
	case api.AttrMethod:
		s.config.Method, field = true, "method"
	case api.AttrHost:
		s.config.Host, field = true, "host"
	case api.AttrPath, api.AttrQuery:
		s.config.Target, field = true, "uri"
	case api.AttrHeader, api.AttrCookie:
		if !slices.Contains(s.config.Headers, field) {
			s.config.Headers = append(s.config.Headers, field)
		}
		n.header = slices.Index(s.config.Headers, field)
	}
	var names []string
	for _, l := range limits {
		all := slices.Concat(l.Key, l.Conditions)
		isOptional := attribute == forwardedFor && slices.Contains(all, api.AttrPeer) // the peer may be the client
		if slices.Contains(all, attribute) && !isOptional {
			names = append(names, l.Name)
		}
		if slices.Contains(all, attribute) && !slices.Contains(l.PresenceOnly, attribute) {
			n.needsValue = true
		}
	}
	if names != nil {
		n.lacking = fmt.Sprintf("%s cannot count lines that lack %s", strings.Join(names, " and "), attribute)
		n.advice = "if a field has it, add --field " + field + "=FIELD, or --format for a text log"
	}
	return n
}

// headerOf returns the canonical name of the header that has an attribute, or "".
func headerOf(attribute string) string {
	if name, ok := strings.CutPrefix(attribute, api.AttrHeader); ok {
		return textproto.CanonicalMIMEHeaderKey(name)
	}
	if strings.HasPrefix(attribute, api.AttrCookie) {
		return "Cookie"
	}
	return ""
}

// warnings returns what is wrong with the limits, whatever the log has.
func (s *selection) warnings() (all []string) {
	if len(s.limits) == 0 {
		return []string{"no limit of this name or group has a status in count_when, so nothing is reported until one does"}
	}
	for _, name := range slices.Sorted(maps.Keys(s.config.Fields)) {
		isHeader := name != strings.ToLower(name)
		if isHeader && name != "X-Forwarded-For" && !slices.Contains(s.config.Headers, name) {
			all = append(all, "--field "+name+" has no effect, as no limit reads that header; the other names are time, ip, method, host, uri and status")
		}
	}
	for _, l := range s.limits {
		if len(l.Key) == 0 {
			all = append(all, l.Name+" reads no key from a request; unless its key is global, it counts nothing until it has one, such as key: ip")
		}
		for _, attribute := range s.forgeable(l) {
			all = append(all, fmt.Sprintf("%s counts nothing, because a client can forge its key %s in a log, and that attribute is left out for all "+
				"limits with its statuses; if a field has the verified value, add --field %s=FIELD", l.Name, attribute, headerOf(attribute)))
		}
	}
	return all
}
