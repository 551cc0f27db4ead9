package decision

import (
	"cmp"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Portable is a take or a reservation that can be decided later, and on another node. Portable and
// Outcome are wire formats, in msgpack.
type Portable struct {
	Reserves       bool          `msgpack:"r,omitempty"`
	Name           string        `msgpack:"n"`
	Key            string        `msgpack:"k,omitempty"`
	Keys           Args          `msgpack:"K,omitempty"`
	AnyParts       bool          `msgpack:"p,omitempty"`
	Cost           int64         `msgpack:"c,omitempty"`
	HasCost        bool          `msgpack:"C,omitempty"`
	Amounts        []Amount      `msgpack:"a,omitempty"`
	Missing        Missing       `msgpack:"m,omitempty"`
	HasSize        bool          `msgpack:"S,omitempty"`
	Capacity       crdt.Milli    `msgpack:"s,omitempty"`
	Rate           string        `msgpack:"R,omitempty"`
	IdempotencyKey string        `msgpack:"i"`
	TTL            time.Duration `msgpack:"t,omitempty"`
}

// Detach returns a request as a Portable. The request must have neither a Source nor Attributes.
func (req *Request) Detach() Portable {
	p := Portable{Reserves: req.Op == Reserve, Name: req.Name, Key: req.Key, Keys: slices.Clone(req.Keys), AnyParts: req.AnyParts, Cost: req.Cost,
		HasCost: req.HasCost, Amounts: slices.Clone(req.Amounts), Missing: req.Missing, HasSize: req.HasSize, IdempotencyKey: req.IdempotencyKey, TTL: req.TTL}
	if req.HasSize {
		p.Capacity, p.Rate = req.Size.Capacity, string(req.Size.Rate.AppendExact(nil))
	}
	return p
}

// Request reverses Detach. The returned request uses the limits that are active when it is prepared.
func (p *Portable) Request() Request {
	req := Request{Name: p.Name, Key: p.Key, Keys: p.Keys, AnyParts: p.AnyParts, Cost: p.Cost, HasCost: p.HasCost, Amounts: p.Amounts,
		Missing: p.Missing, HasSize: p.HasSize, IdempotencyKey: p.IdempotencyKey, TTL: p.TTL}
	if p.Reserves {
		req.Op = Reserve
	}
	req.Size.Capacity = p.Capacity
	if p.HasSize {
		req.Size.Rate, _ = crdt.ParseExact(p.Rate)
	}
	return req
}

// Outcome is the Result of a Portable. The field name "b" is retired.
type Outcome struct {
	Reason   api.Reason   `msgpack:"r,omitempty"` // empty if it was allowed
	Customer string       `msgpack:"c,omitempty"`
	ID       string       `msgpack:"i,omitempty"`
	Expires  int64        `msgpack:"e,omitempty"` // Unix seconds
	Key      KeyStatus    `msgpack:"k"`
	Asks     []askOutcome `msgpack:"a"`
}

type askOutcome struct {
	Limit string           `msgpack:"n"`
	Flags [8]bool          `msgpack:"f"`
	Level crdt.Milli       `msgpack:"l"`
	Waits [3]time.Duration `msgpack:"w"`
	Chain *limiter.Chain   `msgpack:"c,omitempty"`
}

func flagsOf(a *limiter.Ask) [8]*bool {
	return [...]*bool{&a.Allowed, &a.Backup, &a.Shared, &a.Untaken, &a.Blocked, &a.Exempt, &a.TooLarge, &a.Undecided}
}

// OutcomeOf returns a copy of a result that can be sent to another node.
func OutcomeOf(res *Result) *Outcome {
	o := &Outcome{Customer: res.Customer, ID: res.ID, Key: res.Key}
	if !res.Allowed {
		o.Reason = cmp.Or(res.Reason, api.ReasonRateLimited)
	} else if res.ID != "" {
		o.Expires = res.Expires.Unix()
	}
	for _, a := range res.Asks() {
		one := askOutcome{Limit: a.Limit.Name, Level: a.Level, Waits: [...]time.Duration{a.RetryAfter, a.ResetAfter, a.LockedFor}}
		for i, flag := range flagsOf(&a) {
			one.Flags[i] = *flag
		}
		if a.Chain.Summed {
			one.Chain = new(a.Chain)
		}
		o.Asks = append(o.Asks, one)
	}
	return o
}

// ApplyTo copies the outcome into res, which must be the prepared result of the same request. A
// limit that the deciding node did not have is shown as unused.
func (o *Outcome) ApplyTo(res *Result) {
	res.Allowed, res.Reason = o.Reason == "", o.Reason
	res.Customer = o.Customer
	res.Key = o.Key
	res.ID = o.ID
	if o.ID != "" {
		res.Expires = time.Unix(o.Expires, 0).UTC()
	}
	asks := res.Asks()
	for i := range asks {
		a := &asks[i]
		one := askOutcome{Flags: [8]bool{true}, Level: a.Limit.Effective()}
		if at := slices.IndexFunc(o.Asks, func(other askOutcome) bool { return other.Limit == a.Limit.Name }); at >= 0 {
			one = o.Asks[at]
		}
		for k, flag := range flagsOf(a) {
			*flag = one.Flags[k]
		}
		a.Level = one.Level
		a.RetryAfter = one.Waits[0]
		a.ResetAfter = one.Waits[1]
		a.LockedFor = one.Waits[2]
		if one.Chain != nil {
			a.Chain = *one.Chain
		}
	}
}

// Undo refunds an allowed take, or settles a reservation without usage.
func (o *Outcome) Undo(s *Service, req Request) error {
	if o.ID != "" {
		_, err := s.Reservations.Settle(o.ID, 0)
		return err
	}
	if o.Key == KeyIgnored {
		req.IdempotencyKey = ""
	}
	return s.Refund(&req, new(Result))
}
