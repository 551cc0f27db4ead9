package config

import (
	"fmt"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

// This file reads the limit settings counts, in_flight, sized_by, exempt and warn_at.

var amountName = regexp.MustCompile(`^[a-z][a-z0-9_.-]*$`)

// maxAmountName is the longest name of an amount that nodes of all releases can receive.
const maxAmountName = 57

// inFlight reads whether the limit is a concurrency limit. It returns false if in_flight is invalid
// or false, and the limit has no refill_rate or window either.
func (r *reader) inFlight(l *limitSchema, path string) (usable bool) {
	path += ".in_flight"
	if !l.InFlight.isSet() || l.RefillRate.set || l.Window.set {
		l.inFlight = l.InFlight.decode(r, path).value
		return true
	}
	if slices.Contains([]string{"yes", "y", "on"}, strings.ToLower(l.InFlight.node.GetToken().Value)) { // true in YAML 1.1
		l.inFlight = true
		return true
	}
	on := l.InFlight.decode(r, path)
	l.inFlight = on.good && on.value
	if on.good && !on.value {
		r.fail(on.pos, "%s: false, but the limit has no refill_rate or window either; use `in_flight: true`, `refill_rate: 10` or `window: day`", path)
	}
	return l.inFlight
}

// measure reads what the limit counts, if that is not requests.
func (r *reader) measure(l *limitSchema, d *crdt.Definition, path string) {
	d.InFlight = l.inFlight
	if !l.Counts.isSet() {
		return
	}
	path += ".counts"
	switch l.Counts.node.(type) {
	case *ast.NullNode:
		r.fail(l.Counts.pos(), "%s: empty; name a unit, such as `counts: tokens`, or remove it", path)
	case *ast.MappingNode, *ast.MappingValueNode:
		r.fail(l.Counts.pos(), "%s: weighted units are not supported; name one unit, such as `counts: tokens`, and let callers send the weighted sum", path)
	default:
		r.amount(l, d, path)
	}
}

// amount reads the name of the amount in the setting counts. The name is stored in lower case,
// because the names of request parameters are case-insensitive.
func (r *reader) amount(l *limitSchema, d *crdt.Definition, path string) {
	c := keyword(l.Counts.decode(r, path))
	switch _, key := r.called[c.value]; {
	case !c.good:
	case l.inFlight:
		r.fail(c.pos, "%s: does not apply to a concurrency limit; remove it", path)
	case c.value == "cost":
		r.fail(c.pos, "%s: cost has no effect, because a limit consumes the cost of a request by default; name a separate unit, such as `counts: usd_micros`, or remove it", path)
	case !amountName.MatchString(c.value) || len(c.value) > maxAmountName:
		r.fail(c.pos, "%s: invalid unit name %q; use 1 to %d letters, digits, '.', '_' or '-', starting with a letter, such as `tokens`", path, c.text, maxAmountName)
	case key || isParameterName(c.value):
		r.fail(c.pos, "%s: %s is the name of a key or a request parameter; use another name, such as `%s_used`", path, c.value, c.value)
	default:
		d.Amount = c.value
	}
}

// isParameterName reports whether a request parameter has this name, so that an amount cannot have
// it. The exception is "tokens", which is a parameter and also a valid name for an amount.
func isParameterName(name string) bool {
	return name != "tokens" && slices.Contains(reserved, name) || name == "capacity" || name == "refill_rate"
}

// sizedBy reads sized_by, which lets callers choose the capacity and the rate. The values in the
// file become the maximums that a caller may request. The rate moves to MaxRate, because a node
// that does not know this setting must not refill the limit's buckets.
func (r *reader) sizedBy(l *limitSchema, d *crdt.Definition, path string) {
	by := l.SizedBy
	switch {
	case !by.good:
	case d.Window != crdt.NoWindow || d.Sliding > 0 || l.inFlight || l.Backup != nil:
		r.fail(by.pos, "%s.sized_by: cannot be combined with window, in_flight or backup; remove it", path)
	case isZeroOrUnlimited(l.Capacity):
		r.fail(by.pos, "%s.sized_by: requires a maximum capacity of at least 1 token; remove it", path)
	case d.Rate != crdt.Rate{}:
		d.MaxRate, d.Rate = d.Rate, crdt.Rate{}
	}
}

// exempt reads the addresses that a limit does not apply to. They are matched against bucket keys,
// so the limit must be keyed by IP address.
func (r *reader) exempt(l *limitSchema, d *crdt.Definition, path string) {
	if len(l.Exempt) == 0 {
		return
	}
	bits, bits4 := 0, 0 // the IPv6 and IPv4 prefix lengths of the limit's key
	for _, part := range keyParts(d) {
		if part.Source == key.IP {
			bits, bits4 = part.Width, part.Width4
		}
	}
	if len(l.Key) > 0 && d.Key == "" { // the key is invalid, which has been reported already
		return
	}
	if l.inFlight {
		r.fail(l.Exempt[0].pos, "%s.exempt: does not apply to a concurrency limit; remove it", path)
		return
	}
	if bits == 0 {
		r.fail(l.Exempt[0].pos, "%s.exempt: the limit is not keyed by IP address; use `key: ip`, or remove exempt", path)
		return
	}
	for _, a := range l.Exempt {
		for _, net := range r.address(a, path+".exempt") {
			if net.Addr().Is4() && net.Bits() > bits4 {
				what := a.value
				if r.lists[a.value] != nil {
					what = fmt.Sprintf("%s in %s", net, a.value)
				}
				r.fail(a.pos, "%s.exempt: %s is only a part of a network of ipv4_prefix %d, which shares one bucket; use unless: {ip: ...} instead", path, what, bits4)
				break
			}
			if net.Addr().Is6() && net.Bits() > bits { // widen to the key's prefix length, as the whole network shares one bucket
				net = netip.PrefixFrom(net.Addr(), bits).Masked()
			}
			d.Exempt = append(d.Exempt, net)
		}
	}
	d.Exempt = r.mergeNamed(d.Exempt, l.Exempt, path+".exempt")
}

// maxShares is the maximum number of thresholds in warn_at.
const maxShares = 5

// percent is written as 80%, or 0.8.
type percent uint8

func parsePercent(text string) (percent, error) {
	n, err := strconv.ParseFloat(strings.TrimRight(text, "% "), 64)
	clear := strings.HasSuffix(text, "%")
	if !clear && n < 1 { // a bare 1 is ambiguous: it could mean 100% or 1%
		n, clear = math.Round(n*1e6)/1e4, true // round, because 0.07 * 100 is slightly more than 7 in floating point
	}
	isWholePercentage := n == math.Trunc(n) && n >= 1 && n <= 100
	if err != nil || !clear || !isWholePercentage {
		return 0, fmt.Errorf("invalid threshold %q; use a whole percentage from 1%% to 100%%, such as `80%%`, or a list for several thresholds", text)
	}
	return percent(n), nil
}

// warnAt reads the usage thresholds, as percentages of the capacity, at which callers get a warning.
func (r *reader) warnAt(l *limitSchema, d *crdt.Definition, path string) {
	var all []uint8
	for _, share := range l.WarnAt {
		if share.good {
			all = append(all, uint8(share.value))
		}
	}
	slices.Sort(all)
	all = slices.Compact(all)
	switch {
	case l.WarnAt != nil && len(l.WarnAt) == 0 || len(all) > maxShares:
		r.fail(l.position, "%s.warn_at: has %d thresholds; use 1 to %d, such as `[80%%, 95%%]`", path, len(all), maxShares)
	case len(all) > 1:
		d.WarnMore = all[1:]
		fallthrough
	case len(all) == 1:
		d.WarnAt = all[0]
	}
}
