package httpapi

import (
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/frontend/listen"
	"github.com/openclaw/edge/node/internal/waiting"
)

// answerTimeout is the time allowed for writing the response after a wait has ended.
const answerTimeout = 10 * time.Second

// errCallerGone has the status that nginx logs for a closed connection. It appears in the metrics,
// where it must not look like a fault of the node.
var errCallerGone = &api.Refusal{Status: 499, Code: api.CodeNotApplied, Detail: "the connection was closed before the request's turn; nothing was taken"}

// wait returns the handler of POST /v1/wait/take or /v1/wait/reserve.
func (s *API) wait(op decision.Op, encode func(w http.ResponseWriter, c *call) (int, error)) handler {
	return func(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
		o, err := s.waitOptions(r)
		if err != nil {
			return 0, err
		}
		body := &countedBody{ReadCloser: r.Body}
		r.Body = body
		var state api.QueueState
		wait := func(_ *decision.Service, req *decision.Request, res *decision.Result) error {
			o.Bytes = headerBytes(r) + body.bytes
			o.Source, _, _ = net.SplitHostPort(r.RemoteAddr)
			o.Hold = func() (func(), bool) { return listen.Hold(r.Context()) }
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(max(0, o.Wait) + answerTimeout)) // not every server supports write deadlines
			state, err = s.Waits.Wait(r.Context(), req, o, res)
			if err != nil && r.Context().Err() != nil {
				return errCallerGone
			}
			if err == nil && op == decision.Reserve && res.Allowed && s.decisions.MayBeStrict(req) {
				// Settling on a strict limit needs a longer timeout. A client usually learns that
				// from a 428 response to its reservation, but a queued one has received none, so
				// announce the timeout here.
				w.Header()[api.HeaderTimeout] = []string{strconv.Itoa(strictTimeout)}
			}
			return err
		}
		return s.callWith(op, wait, false, func(w http.ResponseWriter, c *call) (int, error) {
			if state == "" {
				return encode(w, c)
			}
			if state == api.QueueFull && r.ProtoMajor == 1 { // free the connection, as the client's address may need one for a settlement
				w.Header().Set("Connection", "close")
			}
			return s.writeTake(w, []byte(`"queue":"`+state+`",`), &c.res), nil
		})(w, r, rest)
	}
}

type countedBody struct {
	io.ReadCloser
	bytes int
}

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytes += n
	return n, err
}

// headerBytes estimates the memory of a request's URL and header.
func headerBytes(r *http.Request) int {
	const perLine = 100
	size := len(r.RequestURI)
	for name, values := range r.Header {
		for _, value := range values {
			size += perLine + len(name) + len(value)
		}
	}
	return size
}

// pause handles POST /v1/wait/pause/{limit}/{key}.
func (s *API) pause(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	o, err := s.waitOptions(r)
	if err != nil {
		return 0, err
	}
	req, err := s.queueRequest(w, r, rest)
	if err != nil {
		return 0, err
	}
	left, err := s.Waits.Pause(req, o)
	if err != nil {
		return 0, err
	}
	return reply(w, api.Paused{PausedForMS: api.Millis(left)})
}

// report handles POST /v1/wait/report/{limit}/{key}.
func (s *API) report(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	o, err := s.waitOptions(r)
	if err != nil {
		return 0, err
	}
	remaining, err := strconv.ParseInt(strings.Join(r.Header.Values(api.HeaderLegacyRemaining), ","), 10, 64)
	if err != nil {
		return 0, api.Refuse("%s must be sent once, with the provider's remaining tokens as an integer", api.HeaderLegacyRemaining)
	}
	req, err := s.queueRequest(w, r, rest)
	if err != nil {
		return 0, err
	}
	lowered, err := s.Waits.Report(req, o.Limit, remaining)
	if err != nil {
		return 0, err
	}
	return reply(w, api.Reported{LoweredBy: lowered})
}

// queueRequest reads the limit and the keys that name a queue.
func (s *API) queueRequest(w http.ResponseWriter, r *http.Request, rest string) (_ decision.Request, err error) {
	c := &call{request: r, req: decision.Request{Example: pathExample}}
	c.req.Name, c.req.Key, err = bucketPath(r, rest)
	if err == nil && (r.URL.RawQuery != "" || r.ContentLength != 0) {
		err = s.parse(c, receive(w, r, nil))
	}
	return c.req, err
}

// waitOptions reads the headers of a wait, a pause or a report. Package waiting checks their values.
func (s *API) waitOptions(r *http.Request) (o waiting.Options, err error) {
	if s.Waits == nil {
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
	o.Wait, _ = time.ParseDuration(value(api.HeaderWait)) // an invalid duration gives 0, which package waiting rejects
	return o, err
}
