package httpapi

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/headers"
	"github.com/openclaw/edge/node/internal/reserve"
)

// reserve is POST /v1/reserve/{limit}/{key}?cost=1&ttl=60s, or of a group: a take whose answer also has an id and expires_at; 429 with a
// take's body, and no reservation, if one of the limits refuses.
func (s *API) reserve(w http.ResponseWriter, c *call) (int, error) {
	first := make([]byte, 0, 160)
	if c.res.Allowed {
		first = append(append(append(first, `"id":"`...), c.res.ID...), `","expires_at":"`...)
		first = append(c.res.Expires.AppendFormat(first, time.RFC3339), `",`...)
	}
	return s.writeTake(w, first, &c.res), nil
}

// reserveOrReplay returns the handler of /v1/reserve. See api.HeaderReplay.
func (s *API) reserveOrReplay() handler {
	plain, replay := s.call(decision.Reserve, s.reserve), s.callWith(decision.Reserve, decision.Replay, false, s.reserve)
	return func(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
		switch values := r.Header[api.HeaderReplay]; {
		case values == nil:
			return plain(w, r, rest)
		case len(values) == 1 && values[0] == "only":
			return replay(w, r, rest)
		}
		return 0, api.Refuse(`%s must be sent once, with the value "only"`, api.HeaderReplay)
	}
}

// settle is POST /v1/settle/{id}?used=N, or with the names of amounts: 200 with what is known of the reservation; 202 if this node has not
// heard of it yet, and has noted the settlement for when it has; 410 if no member has it.
func (s *API) settle(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	c := calls.Get().(*call)
	defer calls.Put(c)
	id, p, err := s.readUsage(w, r, rest, c.args[:0])
	if err != nil {
		return 0, err
	}
	parts, err := s.decisions.Settle(id, p)
	if err != nil {
		return 0, err
	}
	if i := slices.IndexFunc(parts, func(p reserve.Settled) bool { return !p.Known }); i >= 0 {
		return writeJSON(w, http.StatusAccepted, struct {
			ID    string `json:"id"`
			Used  int64  `json:"used"`
			Known bool   `json:"known"`
		}{id, parts[i].Used, false}), nil
	}
	return s.writeSettled(w, id, parts), nil
}

func (s *API) writeSettled(w http.ResponseWriter, id string, parts []reserve.Settled) int {
	if direct, ok := w.(headers.Adder); ok {
		direct.AddHeader(jsonField.name, jsonField.text)
	} else {
		w.Header()[jsonField.name] = jsonField.values
	}
	w.WriteHeader(http.StatusOK)
	b := buffers.Get().(*[]byte)
	defer buffers.Put(b)
	*b = append(s.appendSettled((*b)[:0], id, parts), '\n')
	w.Write(*b)
	return http.StatusOK
}

// appendSettled appends an api.Settled, or an api.SettledGroup.
func (s *API) appendSettled(b []byte, id string, parts []reserve.Settled) []byte {
	b = appendString(append(b, `{"id":`...), id)
	isGroup, applied, again := id != parts[0].ID, true, true
	if !isGroup {
		b = s.appendSettledPart(append(b, ','), &parts[0])
	}
	b = s.appendSettledSpent(b, parts)
	for i := range parts {
		applied, again = applied && parts[i].Applied, again && parts[i].Again
	}
	b = strconv.AppendBool(append(b, `,"applied":`...), applied)
	b = strconv.AppendBool(append(b, `,"again":`...), again)
	if isGroup {
		b = append(b, `,"limits":[`...)
		for i := range parts {
			b = s.appendSettledPart(append(b, '{'), &parts[i])
			b = append(s.appendSettledSpent(b, parts[i:i+1]), "},"...)
		}
		b[len(b)-1] = ']'
	}
	return append(b, '}')
}

func (s *API) appendSettledPart(b []byte, p *reserve.Settled) []byte {
	e := p.Estimate
	if e.Apart && e.Key == api.NoValue { // a limit in shadow mode, whose key was missing
		e.Key, e.Cost = "", 0
	} else if l := s.Limiter.Find(e.Limit); l != nil {
		e.Key = l.Shown(e.Key)
	}
	b = appendString(append(b, `"limit":`...), e.Limit)
	b = appendString(append(b, `,"key":`...), e.Key)
	b = strconv.AppendInt(append(b, `,"reserved":`...), e.Cost, 10)
	return strconv.AppendInt(append(b, `,"used":`...), p.Used, 10)
}

// renew is POST /v1/renew/{id}?used=N&ttl=60s: settles what was used so far, and reserves the rest of the estimate under a new id.
func (s *API) renew(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	id, p, err := s.readUsage(w, r, rest, nil, "ttl")
	if err != nil {
		return 0, err
	}
	out, err := s.decisions.Renew(id, p)
	if err != nil {
		return 0, err
	}
	return reply(w, api.Renewed{ID: out.ID, Expires: out.Expires})
}

// readUsage reads the id and the parameters of a settlement or a renewal, which it appends to args.
// more are the names that the route accepts besides the amounts.
func (s *API) readUsage(w http.ResponseWriter, r *http.Request, rest string, args decision.Args, more ...string) (id string, _ decision.Args, err error) {
	if id, err = pathText(r, rest); err != nil {
		return "", nil, err
	}
	if err := s.checkTimeout(w, r, nil); err != nil {
		return "", nil, err
	}
	if args, err = appendParams(args, r, receive(w, r, nil)); err != nil {
		return "", nil, nameFirst(err, func(name string) error { return s.decisions.CheckUsageNames(id, decision.Args{{Name: name}}, more...) })
	}
	return id, args, nil
}
