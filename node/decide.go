package node

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Op is what a Request does.
type Op uint8

// The operations are those of the HTTP API. A refund has the other fields of the take that it undoes.
const (
	OpTake Op = iota
	OpReserve
	OpCharge
	OpCredit
	OpRefund
	OpReset
)

var decisionOps = [...]decision.Op{OpTake: decision.Take, OpReserve: decision.Reserve, OpCharge: decision.Charge, OpCredit: decision.Credit,
	OpRefund: decision.Take, OpReset: decision.Reset}

// Request is an operation on a limit, or on all limits of a group. Its fields are the parameters of
// the HTTP API.
type Request struct {
	Limit   string            // the name of a limit or a group
	Key     string            // who is limited; the parts of a composite key are joined as for Take
	Keys    map[string]string // instead of Key, by the names in the config, such as org and user
	Cost    int64             // the number of requests; 0 means 1. For a single limit that counts an amount, it may give that amount
	Amounts map[string]int64  // one for each amount that the limits count, such as tokens

	// HTTP is the request that is being limited. Limits whose conditions do not select it are
	// skipped, and without Key and Keys, the keys are read from it. nil: all limits apply.
	HTTP *http.Request

	// Capacity and RefillRate set the size of limits with sized_by: caller. If both are unset,
	// these limits use their configured maximum.
	Capacity   int64
	RefillRate string // such as "10" or "600/m"

	Op Op // the default is a take

	// IdempotencyKey, of up to 255 bytes, makes a retry count once. Never copy it from the request
	// that is being limited: a replay is free.
	IdempotencyKey string
	TTL            time.Duration // the lifetime of a reservation or an idempotency key; 0 means one minute

	// WithoutMajority is confirm=none: the reset of a quota with an IdempotencyKey succeeds even if no
	// majority of the voters confirms it.
	WithoutMajority bool
}

// Result is the decision on a Request. For a group, it describes the limit that denied the request,
// or else the limit with the fewest tokens left. If all limits were skipped, only Allowed is set.
type Result struct {
	Allowed    bool
	Reason     api.Reason // why the request was denied
	Limit      string
	Capacity   int64 // including top-ups
	Remaining  int64
	Backup     bool          // a limit was served by its backup bucket
	Locked     bool          // the key is locked out
	RetryAfter time.Duration // 0 if allowed; api.Never if waiting does not help
	Warnings   []Warning
	Spent      api.Spent // the tokens that each quota of a spending chain has paid

	// Applied reports whether a charge, or the take of an unlimited customer, is in the log of
	// strict limits. If it is false, the usage counts later, unless the node loses its disk first.
	// To be safe, repeat the request, provided that its idempotency key was honored. Applied is nil
	// for requests that a strict limit can deny, and for requests without a strict limit.
	Applied *bool

	Queue api.QueueState // set if Wait denied the request because of the queue, before its deadline

	ID      string // the ID of a reservation
	Expires time.Time

	// Again and KeyIgnored apply only to a request with an idempotency key.
	Again      bool             // the request had been carried out before
	KeyIgnored bool             // the request was carried out as if it had no idempotency key
	Returned   map[string]int64 // the tokens that a credit, a refund or a reset has returned, by limit name
}

// Warning is a limit whose usage has passed a warn_at threshold.
type Warning struct {
	Limit   string
	Percent int // the highest threshold that was passed
}

// Decide takes tokens from all limits of a request, or from none. A denial is a Result and not an
// error, even for a blocked customer. An error means that the request is invalid and that nothing
// was taken. It is [ErrUnknownLimit] or an *api.Refusal.
//
// If Request.Op is set, Decide carries out that operation instead. An operation that fails with a
// Refusal of status 503 may still have had an effect, so retry it with an idempotency key.
func (n *Node) Decide(r Request) (Result, error) {
	req, err := n.requestOf(&r)
	var res decision.Result
	if err == nil {
		err = n.core().API.Do(&req, r.HTTP, r.Op == OpRefund, &res)
	}
	if err != nil {
		return Result{}, err
	}
	return resultOf(r.Op, &res), nil
}

// requestOf converts all fields of a request except HTTP.
func (n *Node) requestOf(r *Request) (req decision.Request, err error) {
	if int(r.Op) >= len(decisionOps) {
		return req, api.Refuse("unknown Op %d", r.Op)
	}
	req = decision.Request{Op: decisionOps[r.Op], Name: r.Limit, Key: r.Key, AnyParts: true, Cost: r.Cost, HasCost: r.Cost != 0, TTL: r.TTL, Caller: n.core().Caller}
	req.WithoutMajority = r.WithoutMajority
	if r.HTTP != nil && r.Op == OpReserve {
		return req, api.Refuse("a reservation applies to all limits of its group; omit HTTP, and set Key or Keys")
	}
	if r.Cost < 0 || r.Cost > crdt.MaxUsed {
		return req, api.Refuse("Cost must be from 0 to %d, not %d", crdt.MaxUsed, r.Cost)
	}
	for name, value := range r.Amounts {
		if value < 0 || value > crdt.MaxUsed {
			return req, api.Refuse("%.64s must be from 0 to %d, not %d", name, crdt.MaxUsed, value)
		}
		req.Amounts = append(req.Amounts, decision.Amount{Name: name, Value: value})
	}
	if r.Keys != nil {
		req.Keys, err = decision.ArgsOf(r.Keys)
	}
	if req.HasSize = r.Capacity != 0 || r.RefillRate != ""; req.HasSize && err == nil {
		req.Size, err = decision.ParseSize(r.Limit, strconv.FormatInt(r.Capacity, 10), r.RefillRate)
	}
	if r.IdempotencyKey != "" && err == nil {
		err = req.SetIdempotencyKey(r.IdempotencyKey)
	}
	return req, err
}

func resultOf(op Op, res *decision.Result) Result {
	if res.Skipped() || op == OpRefund && res.Key.Again() == nil { // a refund without an idempotency key reports no balances
		return Result{Allowed: true, KeyIgnored: res.Key == decision.KeyIgnored}
	}
	t := res.Tightest()
	out := Result{
		Allowed: res.Allowed, Reason: res.Reason, Limit: t.Limit.Name,
		Capacity: res.Terms(t).Capacity.Whole(), Remaining: t.Level.Whole(), RetryAfter: t.RetryAfter,
		Spent: res.Spent(res.Asks()), Locked: t.LockedFor > 0, Backup: slices.ContainsFunc(res.Asks(), func(a limiter.Ask) bool { return a.Backup }),
	}
	for _, w := range res.Warnings() {
		out.Warnings = append(out.Warnings, Warning(w))
	}
	out.Applied = decision.Applied(res)
	out.ID = res.ID
	out.Expires = res.Expires
	out.Again = res.Key == decision.KeyAgain
	out.KeyIgnored = res.Key == decision.KeyIgnored
	if (op == OpCredit || op == OpRefund || op == OpReset) && res.Key.Again() != nil {
		out.Returned = map[string]int64{}
		for _, a := range res.Asks() {
			out.Returned[a.Limit.Name] = a.Cost
		}
	}
	return out
}
