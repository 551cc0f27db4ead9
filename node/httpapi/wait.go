package httpapi

import (
	"net/http"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/waiting"
	"github.com/openclaw/edge/node/listen"
)

// answerTimeout is the time for writing a response, from the end of its wait.
const answerTimeout = 10 * time.Second

// errCallerGone has the status that nginx logs for a closed connection. It appears in the metrics, where it must not look like a fault of the node.
var errCallerGone = &api.Refusal{Status: 499, Detail: "the connection was closed before the request's turn; nothing was taken"}

// wait returns the handler of POST /v1/wait/take or /v1/wait/reserve.
func (s *API) wait(op decision.Op, encode func(w http.ResponseWriter, c *call) (int, error)) handler {
	return func(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
		o, err := s.waitOptions(r)
		if err != nil {
			return 0, err
		}
		return s.callWith(op, func(_ *decision.Service, req *decision.Request, res *decision.Result) error {
			release, ok := listen.Hold(r.Context())
			defer release()
			if o.Crowded = !ok; o.Crowded && r.ProtoMajor == 1 {
				w.Header().Set("Connection", "close")
			}
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(max(0, o.Wait) + answerTimeout)) // not every server has one
			err := s.waits.Wait(r.Context(), req, o, res)
			if err != nil && r.Context().Err() != nil {
				return errCallerGone
			}
			if err == nil && op == decision.Reserve && res.Allowed && s.decisions.MayBeStrict(req) { // no 428 has told the client
				w.Header()[api.HeaderTimeout] = []string{strconv.Itoa(strictTimeout)}
			}
			return err
		}, false, encode)(w, r, rest)
	}
}

// pause is POST /v1/wait/pause/{limit}/{key}.
func (s *API) pause(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	o, err := s.waitOptions(r)
	if err != nil {
		return 0, err
	}
	c := &call{request: r, req: decision.Request{Example: pathExample}}
	if c.req.Name, c.req.Key, err = bucketPath(r, rest); err != nil {
		return 0, err
	}
	if r.URL.RawQuery != "" || r.ContentLength != 0 {
		if err := s.parse(w, c, receive(w, r, nil)); err != nil {
			return 0, err
		}
	}
	left, err := s.waits.Pause(c.req, o)
	if err != nil {
		return 0, err
	}
	return reply(w, api.Paused{PausedForMS: api.Millis(left)})
}

// waitOptions reads the headers of a wait or a pause. Package waiting checks their values.
func (s *API) waitOptions(r *http.Request) (o waiting.Options, err error) {
	if s.waits == nil {
		return o, errNoRoute
	}
	for _, name := range []string{api.HeaderRequest, api.HeaderAmounts} {
		if r.Header.Values(name) != nil {
			return o, api.Refuse("%s is not supported when waiting; send the keys and amounts as parameters", name)
		}
	}
	if r.Header[api.HeaderReplay] != nil {
		return o, api.Refuse("%s is not supported when waiting; send it to /v1/reserve", api.HeaderReplay)
	}
	value := func(name string) string {
		if len(r.Header.Values(name)) > 1 {
			err = api.Refuse("%s is repeated; send it once", name)
		}
		return r.Header.Get(name)
	}
	o.Queue = api.Queue{Limit: value(api.HeaderQueue), Tenant: value(api.HeaderTenant), Priority: api.Priority(value(api.HeaderPriority))}
	o.Wait, _ = time.ParseDuration(value(api.HeaderWait)) // 0 is out of range
	return o, err
}
