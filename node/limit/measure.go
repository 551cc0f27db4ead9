package limit

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/key"
)

// MustGiveBack is the refusal of a take from a limit of calls in flight: nobody would say when the call ends.
func (l *Limit) MustGiveBack() error {
	return api.Refuse("%s is a concurrency limit; acquire it with /v1/reserve and release it with /v1/settle", l.Name)
}

// Unsupported is the refusal of a limit that this version cannot keep to; nil: it can.
func (l *Limit) Unsupported() error {
	unknown := l.Unknown()
	if unknown == "" {
		return nil
	}
	return &api.Refusal{Status: http.StatusNotImplemented, Detail: fmt.Sprintf("%s uses %s, which this node's version does not support; no tokens were taken. Upgrade the node or, if all nodes are upgraded, increase version in the config", l.Name, unknown)}
}

// Exempts is ExemptsCustomer for a bucket's key.
func (l *Limit) Exempts(bucket string) bool {
	var room [key.MaxParts]string
	return len(l.Exempt) > 0 && l.ExemptsCustomer(l.appendParts(room[:0], bucket))
}

// ExemptsCustomer tells whether the limit exempts the address among the parts of a normalized key.
func (l *Limit) ExemptsCustomer(parts []string) bool {
	if len(l.Exempt) == 0 {
		return false
	}
	at := key.AddressIndex(l.spec())
	if at < 0 || at >= len(parts) {
		return false
	}
	var net netip.Prefix                  // invalid, and in no exempt network, unless it can be parsed
	if strings.Contains(parts[at], "/") { // of IPv6, a network counts
		net, _ = netip.ParsePrefix(parts[at])
	} else if a, err := netip.ParseAddr(parts[at]); err == nil {
		net = netip.PrefixFrom(a, a.BitLen())
	}
	return l.ExemptsNetwork(net)
}

// ByAddress tells whether a limit counts by the client's address, alone or with more.
func (l *Limit) ByAddress() bool { return key.AddressIndex(l.spec()) >= 0 }
