package limit

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
)

// MustGiveBack returns the error for a take from a concurrency limit. Such a limit needs a
// reservation, because a take never reports when the call ends.
func (l *Limit) MustGiveBack() error {
	return api.Refuse("%s is a concurrency limit; acquire it with /v1/reserve and release it with /v1/settle", l.Name)
}

// Unsupported returns an error with status 501 if the limit has settings that this version cannot
// enforce, and otherwise nil.
func (l *Limit) Unsupported() error {
	unknown := l.Unknown()
	if unknown == "" {
		return nil
	}
	advice := "Upgrade the node or, if all nodes are upgraded, increase version in the config"
	if setting, _, _ := strings.Cut(unknown, "="); setting == "counts" || setting == "in_flight" { // how earlier releases stored an invalid value
		advice = "The likely cause is a mistake in its " + setting + " setting: correct the config file until openclaw-edge check accepts it, and increase its version"
	}
	return &api.Refusal{
		Status: http.StatusNotImplemented,
		Detail: fmt.Sprintf("%s uses %s, which this node's version does not support; no tokens were taken. %s", l.Name, unknown, advice),
	}
}

// Exempts is like ExemptsCustomer, but takes a bucket key.
func (l *Limit) Exempts(bucket string) bool {
	var room [key.MaxParts]string
	return len(l.Exempt) > 0 && l.ExemptsCustomer(l.appendParts(room[:0], bucket))
}

// ExemptsCustomer reports whether the client address in the parts of a normalized key is exempt
// from the limit.
func (l *Limit) ExemptsCustomer(parts []string) bool {
	return len(l.Exempt) > 0 && l.ExemptsNetwork(key.NetworkIn(l.KeySpec, parts))
}

// ByAddress reports whether the client address is the limit's key or a part of it.
func (l *Limit) ByAddress() bool { return key.AddressIndex(l.KeySpec) >= 0 }
