package decision

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"net/http"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/reserve"
)

// KeyStatus says what became of a request's idempotency key.
type KeyStatus uint8

// The statuses.
const (
	NoKey      KeyStatus = iota
	KeyFirst             // the request was carried out, or denied
	KeyAgain             // it had been carried out before
	KeyUnknown           // a refund has found no take, and cancels it if it appears
	KeyIgnored           // it was carried out as if it had no key: a member is too old, or there is no room for the record
)

var errEnded = &api.Refusal{Status: http.StatusConflict,
	Detail: "the take with this idempotency key was refunded, or its reservation has ended; nothing was taken; use a new key"}

// once carries out a prepared request that has an idempotency key. It returns false if the caller has to carry it out without one.
func (s *Service) once(kind limiter.OpKind, req *Request, res *Result) (done bool, err error) {
	if req.IdempotencyKey == "" {
		return false, nil
	}
	asks := res.Asks()
	if res.Key = KeyFirst; len(asks) == 0 {
		return false, nil
	}
	if res.Key = KeyIgnored; s.Reservations == nil || req.LockoutOnly {
		return false, nil
	}
	keyed := reserve.Keyed{R: s.Reservations}
	op := &limiter.Operation{Kind: kind, Asks: slices.Clone(asks), TTL: cmp.Or(req.TTL, reserve.DefaultTTL), Key: req.hash(asks)}
	if asks[0].Limit.Name != req.Name {
		op.Group = req.Name
	}
	if err := reserve.CheckTTL(op.TTL); err != nil {
		return true, err
	}
	if accepted, err := keyed.Accepts(op, !req.Anonymous); !accepted {
		return err != nil, err
	}
	decided := op.Asks
	if err := keyed.Do(op); err != nil {
		return true, err
	} else if op.Repeat == limiter.Ended {
		return true, errEnded
	}
	copy(asks, decided)
	res.Key, res.ID, res.Expires = [...]KeyStatus{limiter.First: KeyFirst, limiter.Again: KeyAgain, limiter.Unknown: KeyUnknown}[op.Repeat], op.ID, op.Expires
	res.conclude(op.Allowed)
	return true, nil
}

// hash identifies a request by its key, operation, limit or group, customer and amounts. A refund has that of its take.
func (req *Request) hash(asks []limiter.Ask) (sum [12]byte) {
	text := append(make([]byte, 0, 512), byte(req.Op))
	add := func(s string) { text = append(binary.AppendUvarint(text, uint64(len(s))), s...) }
	add(req.IdempotencyKey)
	add(req.Name)
	for i := range asks {
		add(asks[i].Key)
		text = binary.AppendVarint(text, asks[i].Cost)
	}
	full := sha256.Sum256(text)
	sum = [12]byte(full[:])
	sum[0] &^= 8 // so that no reservation ID begins with '-'
	return sum
}
