package observe

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/accesslog"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/param"
)

const (
	keptHops  = 2200 // bytes at the end of X-Forwarded-For: all the hops that a node reads
	keptStart = 256  // bytes at the start of a value that is shortened
	tooLong   = 8193 // bytes of a value that a node does not evaluate, and treats as a match
)

// describer writes requests as api.Describe does, but leaves out what the log lacks. It reuses its
// memory.
type describer struct {
	attributes []attribute
	values     []string // of all attributes
	text       []byte
}

type attribute struct {
	name   string
	values []string
}

// describe returns the description of an entry, and warns of the needs that it does not meet.
func (d *describer) describe(e *accesslog.Entry, needs []need, w *warnings) string {
	d.attributes, d.values = d.attributes[:0], d.values[:0]
	for i := range needs {
		n := &needs[i]
		if !d.read(e, n) && n.lacking != "" {
			w.add(n.lacking, n.advice, 1)
		}
	}
	d.encode()
	if len(d.text) > forwarded.MaxDescribed {
		d.shorten()
	}
	return string(d.text)
}

// read adds an attribute, and reports whether the entry has it.
func (d *describer) read(e *accesslog.Entry, n *need) bool {
	switch {
	case n.attribute == forwardedFor && len(e.ForwardedFor) > 0:
		d.add(n.attribute, e.ForwardedFor...)
	case n.header >= 0 && e.Headers[n.header].IsRedacted && !n.needsValue:
		d.add(n.attribute, accesslog.Redacted)
	case n.header >= 0 && !e.Headers[n.header].Known:
		return false
	case n.kind == api.AttrHeader:
		d.add(n.attribute, e.Headers[n.header].Values...)
	case n.kind == api.AttrCookie:
		cookies := e.Headers[n.header].Values
		d.add(n.attribute, api.AppendCookieValues(nil, cookies, n.name)...)
		if raw, unusual := param.RawCookies(cookies, n.name); unusual {
			d.add(api.AttrRaw+n.attribute, raw)
		}
	case n.kind == api.AttrQuery && e.Target != "":
		d.add(n.attribute, api.AppendQueryValues(nil, e.Target, n.name)...)
		_, query, _ := strings.Cut(e.Target, "?")
		if raw, unusual := param.RawQuery(query, n.name); unusual {
			d.add(api.AttrRaw+n.attribute, raw)
		}
	case n.kind == api.AttrPath && e.Target != "":
		path, _, _ := strings.Cut(e.Target, "?")
		d.add(n.attribute, path)
	case n.kind == api.AttrMethod && e.Method != "":
		d.add(n.attribute, e.Method)
	case n.kind == api.AttrHost && e.Host != "":
		d.add(n.attribute, e.Host)
	case n.kind == api.AttrPeer && e.Peer.IsValid():
		d.add(n.attribute, e.Peer.String())
	default:
		return false
	}
	return true
}

// add appends an attribute. One without values is known to be absent, which an empty value says.
func (d *describer) add(name string, values ...string) {
	start := len(d.values)
	d.values = append(d.values, values...)
	if len(values) == 0 {
		d.values = append(d.values, "")
	}
	d.attributes = append(d.attributes, attribute{name, d.values[start:]})
}

func (d *describer) encode() {
	d.text = d.text[:0]
	for _, a := range d.attributes {
		d.text = a.appendTo(d.text)
	}
	d.text = d.text[:max(0, len(d.text)-1)]
}

// appendTo appends the pairs of a form, each followed by an ampersand.
func (a attribute) appendTo(text []byte) []byte {
	name := url.QueryEscape(a.name)
	for _, value := range a.values {
		text = append(append(text, name...), '=')
		text = append(append(text, url.QueryEscape(value)...), '&')
	}
	return text
}

func (a attribute) size() int { return len(a.appendTo(nil)) }

// shorten makes the description fit a node's limit, so that a client neither escapes with a large
// request, nor makes the node reject the batch. It replaces the largest attributes first, by values
// that are still too long to be evaluated. If those do not fit, it drops their padding, and at last
// whole attributes.
func (d *describer) shorten() {
	slices.SortStableFunc(d.attributes, func(a, b attribute) int { return cmp.Compare(b.size(), a.size()) })
	for _, length := range []int{tooLong, 0} {
		for i, a := range d.attributes {
			if short := a.shortened(length); len(d.text) > forwarded.MaxDescribed && short.size() < a.size() {
				d.attributes[i] = short
				d.encode()
			}
		}
	}
	for len(d.text) > forwarded.MaxDescribed {
		d.attributes = d.attributes[1:]
		d.encode()
	}
}

// shortened returns the attribute with only the start of its first value, padded to a length. Of
// X-Forwarded-For, it keeps the last hops instead.
func (a attribute) shortened(length int) attribute {
	if a.name == forwardedFor {
		hops := strings.Join(a.values, ",")
		if len(hops) > keptHops {
			hops = "x" + hops[len(hops)-keptHops:] // the rest of a hop that is cut must not be an address
		}
		return attribute{a.name, []string{hops}}
	}
	start := a.values[0][:min(keptStart, len(a.values[0]))]
	return attribute{a.name, []string{start + strings.Repeat("x", max(0, length-len(start)))}}
}
