package decision

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
)

// KeyStatus says what became of a request's idempotency key.
type KeyStatus uint8

const (
	NoKey      KeyStatus = iota
	KeyFirst             // the request was carried out, or denied
	KeyAgain             // the request is a retry, and was not carried out again
	KeyUnknown           // a refund has found no take with this key; if that take arrives later, it is canceled
	KeyIgnored           // the request ran as if it had no key, because there is no room for the record
)

// Again returns the value of the response field "again". It is nil unless an idempotency key was
// honored.
func (k KeyStatus) Again() *bool {
	if k == NoKey || k == KeyIgnored {
		return nil
	}
	return new(k == KeyAgain)
}

// IdempotencyArg is the name of the argument that gives Request.IdempotencyKey.
const IdempotencyArg = "idempotency_key"

const maxIdempotencyKey = 255

// SetIdempotencyKey validates and sets the key.
func (req *Request) SetIdempotencyKey(key string) error {
	if key == "" || len(key) > maxIdempotencyKey {
		return api.Refuse("%s must have 1 to %d bytes, not %d", IdempotencyArg, maxIdempotencyKey, len(key))
	}
	req.IdempotencyKey = key
	return nil
}

// IsIdempotencyArg reports whether an argument name refers to the request's idempotency key or to
// that key's ttl. It returns false if one of the limits has a key or an amount of the same name,
// which takes precedence.
func (s *Service) IsIdempotencyArg(req *Request, name string) bool {
	if !strings.EqualFold(name, IdempotencyArg) && (req.Op == Reserve || !strings.EqualFold(name, "ttl")) {
		return false
	}
	return req.Op != TopUp && !slices.ContainsFunc(s.Limits(req), func(l *limiter.Limit) bool {
		return HasName(l.Keys, name) || strings.EqualFold(l.Amount, name)
	})
}

// ParseKeyed is like Parse, but also accepts an idempotency key and, with a key, its ttl. It
// overwrites args. Front ends whose arguments may come from the limited client must use Parse,
// because a client could repeat one key to avoid being counted.
func (s *Service) ParseKeyed(req *Request, args Args) (err error) {
	if key, given := args.Get(IdempotencyArg); given && s.IsIdempotencyArg(req, IdempotencyArg) {
		err = req.SetIdempotencyKey(key)
	}
	if req.IdempotencyKey != "" && err == nil {
		if s.IsIdempotencyArg(req, "ttl") {
			req.TTL, err = args.TTL()
			err = cmp.Or(err, reserve.CheckTTL(req.TTL))
		}
		args = slices.DeleteFunc(args, func(a Arg) bool { return s.IsIdempotencyArg(req, a.Name) })
	}
	if err != nil {
		return err
	}
	if err = s.Parse(req, args); err == nil {
		return nil
	}
	if unknown := s.onlyKeyed(req, args); unknown != nil {
		return s.explainUnknownArg(req, args, unknown)
	}
	return err
}

// CheckName returns the error of ParseKeyed for an unknown name, or nil if it may accept the name.
func (s *Service) CheckName(req *Request, name string) error {
	if s.Limits(req) == nil || s.IsIdempotencyArg(req, name) {
		return nil
	}
	return s.onlyKeyed(req, Args{{Name: name}})
}

// onlyKeyed rejects unknown arguments, with an error that lists the idempotency key as accepted.
func (s *Service) onlyKeyed(req *Request, args Args) error {
	names := s.ArgNames(req)
	if s.IsIdempotencyArg(req, IdempotencyArg) {
		names = append(names, IdempotencyArg)
	}
	return args.Only("parameter", names)
}

// hasIdempotencyWord reports whether the words of a command contain an idempotency key. If no other
// word names the customer, a word that begins with "idempotency_key=" is the customer's key
// instead. names is the result of ArgNames.
func (s *Service) hasIdempotencyWord(req *Request, words, names []string) bool {
	var room [8]string
	keys := appendKeyNames(room[:0], s.Limits(req))
	given, hasCustomer := false, len(keys) == 0
	for _, word := range words {
		name, _, named := strings.Cut(word, "=")
		if named && s.IsIdempotencyArg(req, name) {
			given = given || strings.EqualFold(name, IdempotencyArg)
		} else if !named || HasName(keys, name) || !HasName(names, name) {
			hasCustomer = true
		}
	}
	return given && hasCustomer
}

var errEnded = &api.Refusal{Status: http.StatusConflict, Code: api.CodeNotApplied,
	Detail: "the take with this idempotency key was refunded, or its reservation has ended; nothing was taken; use a new key"}

// operation is a limiter.Operation with room for the asks of a typical request. Service.once takes
// it from a pool to avoid allocations.
type operation struct {
	limiter.Operation
	asks [4]limiter.Ask
}

var operations = sync.Pool{New: func() any { return new(operation) }}

// once executes a prepared request that has an idempotency key, or replays its first result. It
// returns false if the key is missing or cannot be honored. The caller must then execute the
// request without it.
func (s *Service) once(kind limiter.OpKind, req *Request, res *Result) (done bool, err error) {
	if req.IdempotencyKey == "" {
		return false, nil
	}
	asks := res.Asks()
	res.Key = KeyFirst
	if len(asks) == 0 {
		return false, nil
	}
	res.Key = KeyIgnored
	if s.Reservations == nil || req.LockoutOnly {
		return false, nil
	}
	keyed := reserve.Keyed{R: s.Reservations}
	memory := operations.Get().(*operation)
	defer operations.Put(memory)
	op := &memory.Operation
	*op = limiter.Operation{Kind: kind, Asks: append(memory.asks[:0], asks...), TTL: cmp.Or(req.TTL, reserve.DefaultTTL), Key: req.hash(asks)}
	if asks[0].Limit.Name != req.Name {
		op.Group = req.Name
	}
	if err := reserve.CheckTTL(op.TTL); err != nil {
		return true, err
	}
	if accepted, err := keyed.Accepts(op, !req.Anonymous); !accepted {
		return err != nil, err
	}
	needsMajority := kind == limiter.OpReset && !req.WithoutMajority
	if needsMajority {
		if err := keyed.CheckMajority(op); err != nil {
			return true, err
		}
	}
	decided := op.Asks
	events := s.keyedEvents(kind, req, asks)
	err = keyed.Do(op)
	if op.Repeat == limiter.First {
		for i, e := range events {
			e.Err = err
			if kind != limiter.OpReset {
				e = Credited(e, asks[i].Cost, decided[i].Cost)
			} else if err == nil {
				e.Amount = &decided[i].Cost
			}
			if kind == limiter.OpReset || asks[i].Cost > 0 && (kind == limiter.OpCredit || !asks[i].Exempt) {
				req.Caller.Record(e)
			}
		}
	}
	if err == nil && needsMajority {
		err = keyed.Confirm(op)
	}
	if err != nil {
		return true, err
	}
	if op.Repeat == limiter.Ended {
		return true, errEnded
	}
	copy(asks, decided)
	res.Key = [...]KeyStatus{limiter.First: KeyFirst, limiter.Again: KeyAgain, limiter.Unknown: KeyUnknown}[op.Repeat]
	res.ID, res.Expires = op.ID, op.Expires
	res.conclude(op.Allowed)
	s.noteApplied(op, res)
	return true, nil
}

// keyedEvents returns the audit event for each limit of a credit, a refund or a reset that is about
// to happen.
func (s *Service) keyedEvents(kind limiter.OpKind, req *Request, asks []limiter.Ask) (events []audit.Event) {
	for i := range asks {
		switch kind {
		case limiter.OpCredit:
			events = append(events, s.Event(audit.Credit, &asks[i], req.Key))
		case limiter.OpRefund:
			events = append(events, s.Event(audit.Refund, &asks[i], req.Key))
		case limiter.OpReset:
			events = append(events, s.resetEvent(req, &asks[i]))
		default:
			return nil
		}
	}
	return events
}

// hash identifies a request by its idempotency key, operation, limit or group, customer and
// amounts. It uses these as the caller gave them, so that a config edit does not change the hash. A
// refund has the same hash as its take.
func (req *Request) hash(asks []limiter.Ask) (sum [12]byte) {
	text := append(make([]byte, 0, 512), byte(req.Op))
	text = req.appendCustomer(appendText(appendText(text, req.IdempotencyKey), req.Name), asks)
	if req.HasSize {
		text = appendText(text, req.Size.Rate.String()) // each rate has its own bucket
	}
	if asks[0].Limit.Name == req.Name || req.Op == Reset { // a single limit accepts its amount as cost or by name, and both must hash alike
		text = binary.AppendVarint(text, asks[0].Cost)
	} else {
		text = binary.AppendVarint(text, req.cost())
		amounts := append(make([]Amount, 0, 8), req.Amounts...)
		slices.SortFunc(amounts, func(a, b Amount) int { return compareNames(a.Name, b.Name) })
		for _, a := range amounts {
			text = binary.AppendVarint(appendText(text, strings.ToLower(a.Name)), a.Value)
		}
	}
	full := sha256.Sum256(text)
	sum = [12]byte(full[:])
	sum[0] &^= 8 // the hash may become a reservation ID, whose base64 form must not begin with '-'
	return sum
}

func (req *Request) appendCustomer(text []byte, asks []limiter.Ask) []byte {
	parts := make([]string, 0, 8)
	switch {
	case req.Source != nil && req.SourceID != "":
		parts = append(parts, req.SourceID)
	case req.Source != nil: // the config selects the customer's values, so use the resulting bucket keys
		for i := range asks {
			if !slices.Contains(parts, asks[i].Key) {
				parts = append(parts, asks[i].Key)
			}
		}
	case req.Key != "":
		parts = append(parts, req.Key)
	case len(req.Keys) == 1:
		parts = append(parts, req.Keys[0].Value)
	default:
		keys := append(make(Args, 0, 8), req.Keys...)
		slices.SortFunc(keys, func(a, b Arg) int { return compareNames(a.Name, b.Name) })
		for _, k := range keys {
			parts = append(parts, strings.ToLower(k.Name), k.Value)
		}
	}
	text = binary.AppendUvarint(text, uint64(len(parts)))
	for _, part := range parts {
		text = appendText(text, part)
	}
	return text
}

func compareNames(a, b string) int { return strings.Compare(strings.ToLower(a), strings.ToLower(b)) }

func appendText(text []byte, s string) []byte {
	return append(binary.AppendUvarint(text, uint64(len(s))), s...)
}
