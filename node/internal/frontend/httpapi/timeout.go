package httpapi

import (
	"net/http"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

// strictTimeout is how long a client must be willing to wait for a strict limit, in milliseconds.
// It is one second longer than the node's own timeout.
const strictTimeout = 4000

// leastProxyTimeout is in milliseconds. A proxy may pass on a visitor's header, with which a
// healthy leader would count a request that is denied.
const leastProxyTimeout = 200

var timeoutHeader = http.CanonicalHeaderKey(api.HeaderTimeout)

// deadlineOf returns the deadline of a check. Unlike a client, a proxy cannot retry with a longer
// timeout, so it gets a denial before its own timeout would let the request pass.
func (s *API) deadlineOf(r *http.Request) time.Time {
	if !s.Limiter.HasStrict() || r.Header[timeoutHeader] == nil {
		return time.Time{}
	}
	ms, err := strconv.ParseUint(r.Header.Get(timeoutHeader), 10, 32)
	if err != nil {
		return time.Time{}
	}
	return decision.DeadlineFor(time.Duration(max(ms, leastProxyTimeout)) * time.Millisecond)
}

// checkTimeout rejects a call that may wait for the coordinator of strict limits, if its client
// would not wait that long. See api.HeaderTimeout. req is nil for a call that names a reservation.
func (s *API) checkTimeout(w http.ResponseWriter, r *http.Request, req *decision.Request) error {
	if !s.Limiter.HasStrict() || r.Header[timeoutHeader] == nil {
		return nil
	}
	if req != nil && (req.Op == decision.Read || !s.decisions.MayBeStrict(req)) {
		return nil
	}
	if waits, err := strconv.Atoi(r.Header[timeoutHeader][0]); err != nil || waits >= strictTimeout {
		return nil //nolint:nilerr // a malformed header announces nothing
	}
	needed := strconv.Itoa(strictTimeout)
	w.Header()[api.HeaderTimeout] = []string{needed}
	return &api.Refusal{Status: http.StatusPreconditionRequired, Code: api.CodeNotApplied,
		Detail: "a strict limit can take longer than the client waits, so nothing was done; retry with a timeout of " + needed + " ms"}
}
