package replay

import (
	"net/textproto"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/accesslog"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/request/key"
)

// firstWindow is the earliest time, in Unix nanoseconds, for which crdt.Generation can distinguish
// windows.
var firstWindow = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano()

// need is an attribute that a limit reads.
type need struct {
	isMet  func(*accesslog.Entry) bool
	reason string // reported for a request that lacks the attribute
}

// unmet returns why an entry does not meet all needs, or "".
func unmet(needs []need, e *accesslog.Entry) string {
	for _, n := range needs {
		if !n.isMet(e) {
			return n.reason
		}
	}
	return ""
}

// conditionNeeds returns the attributes that a limit's conditions read, and adds them to wanted. A
// node applies a limit whose conditions it cannot evaluate. A replay counts such a request as
// unknown instead, because applying the limit would be a guess.
func conditionNeeds(d *crdt.Definition, wanted *accesslog.Config) (needs []need) {
	sources := map[string]key.Source{
		api.AttrMethod: key.Method, api.AttrHost: key.Host, api.AttrPath: key.Path, api.AttrPeer: key.IP,
		api.AttrHeader: key.Header, api.AttrQuery: key.Query, api.AttrCookie: key.Cookie,
	}
	rule := match.Compile(d)
	if rule.ReadsClaims() {
		return []need{needOf(key.Claim, "", wanted)}
	}
	for _, attribute := range rule.Needs() {
		if attribute == api.AttrHeader+"x-forwarded-for" && !readsForwardedFor(d) { // the client's address, which every log has, stands in for this header
			continue
		}
		kind := strings.SplitAfterN(attribute, ".", 2)[0]
		name := attribute[len(kind):]
		if slices.Contains(match.PresenceOnly(rule), attribute) {
			needs = append(needs, presenceNeed(textproto.CanonicalMIMEHeaderKey(name), wanted))
		} else {
			needs = append(needs, needOf(sources[kind], name, wanted))
		}
	}
	return needs
}

func readsForwardedFor(d *crdt.Definition) bool {
	return slices.ContainsFunc(d.AllConditions(), func(c crdt.Condition) bool {
		return slices.ContainsFunc(c.Headers, func(h crdt.HeaderCondition) bool { return h.Name == "x-forwarded-for" })
	})
}

// decisionNeeds returns the attributes that are needed to decide a request to which the limit
// applies, and adds them to wanted.
func decisionNeeds(d *crdt.Definition, wanted *accesslog.Config) (needs []need) {
	switch {
	case d.InFlight:
		return []need{never("a concurrency limit cannot be replayed")}
	case d.Amount != "":
		return []need{never("the log lacks the amount of " + d.Amount)}
	case d.MaxRate != crdt.Rate{}:
		return []need{never("the log lacks the capacity and the rate that callers set")}
	}
	if d.CountWhen != nil && d.CountWhen.Statuses != nil {
		wanted.Status = true
	}
	if d.Window != crdt.NoWindow {
		needs = append(needs, need{func(e *accesslog.Entry) bool { return e.Time >= firstWindow }, "a node has no windows before the year 2000"})
	}
	for _, p := range keyParts(d) {
		needs = append(needs, needOf(p.Source, p.Field, wanted))
	}
	return needs
}

func keyParts(d *crdt.Definition) []key.Part {
	_, places := d.KeyNames()
	return key.Parts(key.Parse(places))
}

func needOf(source key.Source, field string, wanted *accesslog.Config) need {
	switch source {
	case key.IP:
		return need{func(e *accesslog.Entry) bool { return e.Client.IsValid() }, lacks("the client's IP address", "ip")}
	case key.Method:
		wanted.Method = true
		return need{func(e *accesslog.Entry) bool { return e.Method != "" }, lacks("the method", "method")}
	case key.Host:
		wanted.Host = true
		return need{func(e *accesslog.Entry) bool { return e.Host != "" }, lacks("the host", "host")}
	case key.Path, key.Query:
		wanted.Target = true
		return need{func(e *accesslog.Entry) bool { return e.Target != "" }, lacks("the URI", "uri")}
	case key.Cookie:
		return headerNeed("Cookie", wanted)
	case key.Header:
		return headerNeed(textproto.CanonicalMIMEHeaderKey(field), wanted)
	case key.Claim:
		return never("claims need a verified token, which a log lacks; replay a copy of the limit that uses a header, and map that with --field")
	case key.Global:
		return need{isMet: func(*accesslog.Entry) bool { return true }}
	}
	return never("its callers pass the key; give it a key setting, such as key: ip")
}

func headerNeed(name string, wanted *accesslog.Config) need {
	if !slices.Contains(wanted.Headers, name) {
		wanted.Headers = append(wanted.Headers, name)
	}
	i := slices.Index(wanted.Headers, name)
	return need{func(e *accesslog.Entry) bool { return e.Headers[i].Known }, lacks("the header "+name, name)}
}

// presenceNeed is like headerNeed, but a redacted header meets it too.
func presenceNeed(name string, wanted *accesslog.Config) need {
	value := headerNeed(name, wanted)
	i := slices.Index(wanted.Headers, name)
	return need{func(e *accesslog.Entry) bool { return value.isMet(e) || e.Headers[i].IsRedacted }, value.reason}
}

func never(reason string) need { return need{func(*accesslog.Entry) bool { return false }, reason} }

func lacks(what, name string) string {
	return "the log lacks " + what + "; if a field has it, add --field " + name + "=FIELD, or --format for a text log"
}
