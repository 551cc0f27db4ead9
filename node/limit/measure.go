package limit

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// measure is what a limit counts. It stands in crdt.Definition.Later, as words that older nodes pass on:
//
//	counts=tokens    an amount of this name, which each call brings
//	in_flight        calls at once: reservations that are open. There is no bucket
//	sized_by=caller  each call brings its own numbers (sized.go)
//	most=10000       the highest rate of these
//	exempt=10.0.0.0/8,192.0.2.1/32    addresses that pass
//
// Without a word, a limit counts requests.
type measure struct {
	Amount   string // its name; "": requests, or calls
	InFlight bool
	most     crdt.Rate // that a caller may bring; 0: the limit has its own
	unknown  bool      // there is a word that this version does not know
	Exempt   []netip.Prefix
}

func measureOf(later string) (m measure) {
	for word := range strings.FieldsSeq(later) {
		name, value, _ := strings.Cut(word, "=")
		var err error
		switch {
		case name == "counts" && value != "":
			m.Amount = value
		case word == "in_flight":
			m.InFlight = true
		case word == "sized_by=caller":
		case name == "most":
			m.most, err = crdt.ParseRate(value)
		case name == "exempt":
			m.Exempt, err = parseExempt(value)
		default:
			m.unknown = true
		}
		m.unknown = m.unknown || err != nil
	}
	return m
}

// MustGiveBack is the refusal of a take from a limit of calls in flight: nobody would say when the call ends.
func (l *Limit) MustGiveBack() error {
	return api.Refuse("%s must be given back: use /v1/reserve, and settle when the call has ended", l.Name)
}

// Unsupported is the refusal of a limit that this version cannot keep to; nil: it can.
func (l *Limit) Unsupported() error {
	if !l.unknown {
		return nil
	}
	return &api.Refusal{Status: http.StatusNotImplemented, Detail: fmt.Sprintf("%s has %s, which this node's version does not know; nothing was taken. Upgrade it. If all nodes are upgraded, raise version in the config", l.Name, l.Later)}
}

// Exempts is ExemptsCustomer for a bucket's key.
func (l *Limit) Exempts(key string) bool { return l.Exempt != nil && l.ExemptsCustomer(l.partsOf(key)) }

// ExemptsCustomer tells whether the limit exempts the address among the parts of a normalized key.
func (l *Limit) ExemptsCustomer(parts []string) bool {
	if l.Exempt == nil {
		return false
	}
	at := slices.IndexFunc(l.Places, isAddress)
	if at < 0 || at >= len(parts) {
		return false
	}
	var net netip.Prefix                  // invalid, and in no exempt network, unless it can be parsed
	if strings.Contains(parts[at], "/") { // of IPv6, a network counts
		net, _ = netip.ParsePrefix(parts[at])
	} else if a, err := netip.ParseAddr(parts[at]); err == nil {
		net = netip.PrefixFrom(a, a.BitLen())
	}
	return slices.ContainsFunc(l.Exempt, func(free netip.Prefix) bool { return free.Bits() <= net.Bits() && free.Contains(net.Addr()) })
}

func isAddress(place string) bool { return strings.HasPrefix(place, "ip") }

// ByAddress tells whether a limit counts by the client's address, alone or with more.
func (l *Limit) ByAddress() bool { return slices.ContainsFunc(l.Places, isAddress) }

// parseExempt reads networks as crdt.Definition.Later has them: 10.0.0.0/8,192.168.0.0/16.
func parseExempt(text string) (nets []netip.Prefix, err error) {
	for part := range strings.SplitSeq(text, ",") {
		net, err := netip.ParsePrefix(part)
		if err != nil {
			return nil, err
		}
		nets = append(nets, net)
	}
	return nets, nil
}
