package reserve

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
)

// How long an estimate may be kept for the caller that reserved it.
const (
	MinTTL     = time.Second
	MaxTTL     = time.Hour
	DefaultTTL = time.Minute
)

// Reserved is the result of Reserve or Renew. If Reserve was denied, Take is not Allowed and ID is empty. Renew does not set Take.
type Reserved struct {
	Take    limiter.Decision
	ID      string
	Expires time.Time // unless it is settled, the estimate is given back then
}

// Settled is the answer to a settlement.
type Settled struct {
	ID       string // of the part, where a group was reserved
	Known    bool   // false: noted, and this node has not heard of the reservation yet
	Estimate crdt.Estimate
	Used     int64
	Applied  bool // the bucket bears it; false: the node that answers for it has yet to say so
	Again    bool // the same had been recorded before

	Spent  [crdt.MaxChain]int64 // as in limiter.Chain, once the usage has been divided
	Former *api.Spent           // likewise
}

// Settle records what a reservation has really used, of 0 to crdt.MaxUsed whole tokens. The same
// again changes nothing; another figure is refused where the first is known, and where it is not,
// the larger one will hold. The error is an *api.Refusal.
func (r *Reservations) Settle(id string, used int64) (Settled, error) {
	out, err := r.SettleTogether(id, func(*limiter.Limit) (int64, error) { return used, nil })
	if err != nil {
		return Settled{}, err
	}
	return out[0], nil
}

// settledBefore refuses another figure for a part of the reservation id.
func (r *Reservations) settledBefore(id string, rec *reservation, used int64) error {
	before, _ := rec.Used()
	what, advice := "tokens", correction(rec, used-before)
	l := r.Takes.Find(rec.Limit)
	if l != nil && l.Amount != "" {
		what = l.Amount
	}
	if used < before && l != nil && l.Then != "" {
		advice = "refund the difference with POST /v1/credit to each quota that has paid it, the last one first; repeating the first settlement lists them under spent"
	}
	if strings.Contains(id, ".") {
		advice += ", and likewise correct each limit of the group"
	}
	return &api.Refusal{Status: http.StatusConflict, Detail: fmt.Sprintf("this reservation was already settled with %d %s; if that was wrong, %s; if it was renewed, settle its newest id", before, what, advice)}
}

// correction is the call that makes up for a settlement with a wrong figure.
func correction(rec *reservation, more int64) string {
	bucket := "LIMIT/KEY"
	if rec.Known() {
		bucket = url.PathEscape(rec.Limit) + "/" + url.PathEscape(rec.Key)
	}
	if more > 0 {
		return fmt.Sprintf("charge the difference with POST /v1/charge/%s?cost=%d", bucket, more)
	}
	return fmt.Sprintf("refund the difference with POST /v1/credit/%s?tokens=%d", bucket, -more)
}

var errFull = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied,
	Detail: "this node has reached its maximum number of reservations (see openclaw_reservations_fill_ratio); use a shorter ttl, " +
		"because each is kept until five minutes after it expires; meanwhile, use POST /v1/take before the work and POST /v1/charge after it"}

var errTooManyUnknown = &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
	Detail: "this node has no record of the reservation, and already holds more such settlements than a node can issue reservations; retry on the node that made it"}

func errKeyFull(held int) error {
	return &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied,
		Detail: fmt.Sprintf("this key has reached its maximum of %d reservations that are not settled; "+
			"settle each one, or it counts until five minutes after it expires; "+
			"meanwhile, use POST /v1/take before the work and POST /v1/charge after it", held)}
}
