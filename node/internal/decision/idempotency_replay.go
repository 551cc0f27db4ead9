package decision

import (
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
)

var (
	errNoRecord = &api.Refusal{Status: http.StatusNotFound, Code: api.CodeNotApplied,
		Detail: "this node has no record of a reservation with this idempotency key; nothing was taken"}
	errReplayUndecided = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true,
		Detail: "the leader of strict limits may have this reservation, but is unavailable; nothing was taken; retry later"}
)

// Replay repeats the response to a reservation with an idempotency key, if this node has a record
// of it. Otherwise it returns an error, and takes nothing.
func Replay(s *Service, req *Request, res *Result) error {
	if req.IdempotencyKey == "" {
		return api.Refuse("%s requires an %s", api.HeaderReplay, IdempotencyArg)
	}
	if err := s.Prepare(req, res); err != nil {
		return err
	}
	if len(res.Asks()) == 0 || s.Reservations == nil {
		return errNoRecord
	}
	honored, _ := reserve.Keyed{R: s.Reservations}.Accepts(&limiter.Operation{Kind: limiter.OpReserve}, true) // Accepts never fails for a reservation
	if honored && s.IsRetry(req, res) {
		return s.Execute(req, res)
	}
	for _, a := range append(s.Limiter.AppendFollowers(nil, res.Asks()), res.Asks()...) {
		b := s.Bucket(a.Limit, a.Key)
		if s.Limiter.Predict(&b, a.Key).Undecided {
			return errReplayUndecided
		}
	}
	return errNoRecord
}
