package accountlog

import (
	"bytes"
	"math"
	"net/http"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/strict/codec"
	"github.com/openclaw/edge/node/internal/strict/group"
)

// Requests and responses have the following fields, encoded with package codec. Later versions may
// append fields.
//
//	request   nonce, log, term, hash of the limits, limit, key, ID, tokens, flags
//	response  outcome, and then if committed: tokens, debt paid, flags, record
//	                            if rejected:  status, flags, detail, code

type request struct {
	account.GrantWrite
	nonce  uint64
	term   group.Term
	limits uint64 // hash of the limits under which the sender parsed the key
}

type outcome uint64

const (
	notExecuted outcome = iota
	inDoubt
	committed
	rejected
)

type response struct {
	account.Committed
	outcome outcome
	refusal api.Refusal
}

func (req *request) encode() []byte {
	w := codec.Writer{}.Uint(req.nonce, req.term.Log, req.term.Number, req.limits)
	return w.String(req.Limit).String(req.Key).String(req.ID).Int(req.Tokens).Flags(&req.Revoke)
}

func decodeRequest(b []byte) (req request, err error) {
	r := codec.NewReader(b)
	req.nonce = r.Uint()
	req.term.Log = r.Uint()
	req.term.Number = r.Uint()
	req.limits = r.Uint()
	req.Limit = string(r.Bytes())
	req.Key = string(r.Bytes())
	req.ID = string(r.Bytes())
	req.Tokens = r.Int()
	r.Flags(&req.Revoke)
	isTooLong := len(req.Key) > crdt.MaxKey || len(req.ID) > ledger.MaxGrantID
	if req.ID == "" || isTooLong && !req.Revoke { // an overlong revocation is accepted, and simply matches no grant
		r.Fail()
	}
	return req, r.Err()
}

func (res response) encode() []byte {
	w := codec.Writer{}.Uint(uint64(res.outcome))
	switch res.outcome {
	case committed:
		return w.Int(res.Tokens).Uint(math.Float64bits(res.DebtPaid)).Flags(&res.Again, &res.Revoked).Bytes(res.Record)
	case rejected:
		w = w.Uint(uint64(res.refusal.Status)).Flags(&res.refusal.Again).String(res.refusal.Detail)
		return w.String(string(res.refusal.Code))
	default:
		return w
	}
}

func decodeResponse(b []byte) (res response, err error) {
	const maxStatus = 599
	r := codec.NewReader(b)
	res.outcome = outcome(r.UpTo(uint64(rejected)))
	switch res.outcome {
	case committed:
		res.Tokens, res.DebtPaid = r.Int(), math.Float64frombits(r.Uint())
		r.Flags(&res.Again, &res.Revoked)
		res.Record = bytes.Clone(r.Bytes())
	case rejected:
		res.refusal.Status = int(r.UpTo(maxStatus))
		r.Flags(&res.refusal.Again)
		res.refusal.Detail = string(r.Bytes())
		res.refusal.Code = api.Code(r.Bytes())
		if res.refusal.Status < http.StatusBadRequest {
			r.Fail()
		}
	default:
	}
	return res, r.Err()
}
