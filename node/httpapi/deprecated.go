package httpapi

import (
	"net/http"

	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/limiter"
)

// NewDirect returns an API that serves no HTTP and supports only the Direct method. legacyHeaders
// is as in Config.
//
// Deprecated: use node.Node.Decide or node.Node.Middleware.
func NewDirect(l *limiter.Limiter, legacyHeaders bool) *API {
	return &API{Config: Config{Limiter: l, LegacyHeaders: legacyHeaders}, decisions: decision.Service{Limiter: l}}
}

// Direct takes tokens as POST /v1/take does, and sets the response headers in answer. refusedBy is
// the name of the limit that denied the take, or "" if it was allowed.
//
// Deprecated: use node.Node.Decide or node.Node.Middleware.
func (s *API) Direct(answer http.Header, limit, key string, keys map[string]string, cost int64) (refusedBy string, err error) {
	req := decision.Request{Name: limit, Key: key, Cost: cost, HasCost: true}
	args, err := decision.ArgsOf(keys)
	if err == nil {
		err = s.decisions.Parse(&req, args)
	}
	if err != nil {
		return "", err
	}
	res, err := s.decide(&req)
	if err != nil {
		return "", err
	}
	s.setRateLimit(answer, res)
	if res.Allowed {
		return "", nil
	}
	return res.Tightest().Limit.Name, nil
}

// TakeWords is like POST /v1/take, but reads the arguments of a Redis command.
//
// Deprecated: use node.Node.Decide.
func (s *API) TakeWords(name string, words []string) (asks []limiter.Ask, ok bool, err error) {
	res, err := s.decideWords(decision.Take, name, words)
	return res.Asks(), res.Allowed, err
}

// ChargeWords is like POST /v1/charge, but reads the arguments of a Redis command.
//
// Deprecated: use limiter.Limiter.ChargeTogether.
func (s *API) ChargeWords(name string, words []string) ([]limiter.Ask, error) {
	res, err := s.decideWords(decision.Charge, name, words)
	return res.Asks(), err
}

// ReserveWords is like POST /v1/reserve, but reads the arguments of a Redis command. id is empty if
// a limit denied the reservation.
//
// Deprecated: use reserve.Reservations.ReserveTogether.
func (s *API) ReserveWords(name string, words []string) (id string, asks []limiter.Ask, err error) {
	res, err := s.decideWords(decision.Reserve, name, words)
	return res.ID, res.Asks(), err
}

// SettleWords is like POST /v1/settle, but reads the arguments of a Redis command.
//
// Deprecated: use reserve.Reservations.SettleTogether.
func (s *API) SettleWords(id string, words []string) error {
	args, err := decision.Pairs(words)
	if err == nil {
		_, err = s.decisions.Settle(id, args)
	}
	return err
}

// RenewWords is like POST /v1/renew, but reads the arguments of a Redis command. It returns the new id.
//
// Deprecated: use reserve.Reservations.Renew.
func (s *API) RenewWords(id string, words []string) (string, error) {
	args, err := decision.Pairs(words)
	if err != nil {
		return "", err
	}
	out, err := s.decisions.Renew(id, args)
	return out.ID, err
}

func (s *API) decideWords(op decision.Op, name string, words []string) (*decision.Result, error) {
	req := decision.Request{Op: op, Name: name}
	if err := s.decisions.ParseWords(&req, words); err != nil {
		return new(decision.Result), err
	}
	return s.decide(&req)
}

// decide carries out req. On an error, the result is empty but not nil.
func (s *API) decide(req *decision.Request) (*decision.Result, error) {
	res := new(decision.Result)
	err := s.decisions.Do(req, res)
	if err == nil {
		err = res.Err()
	}
	if err != nil {
		return new(decision.Result), err
	}
	return res, nil
}
