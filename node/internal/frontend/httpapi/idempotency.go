package httpapi

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

// idempotencyHeader is read only by charges, credits and top-ups. Gateways forward their users'
// headers, and a replayed take would be free.
const idempotencyHeader = "Idempotency-Key"

// headerKey returns the value of idempotencyHeader, without the quotes that the IETF draft puts
// around it.
func headerKey(r *http.Request) string {
	if values := r.Header[idempotencyHeader]; len(values) > 0 {
		return strings.Trim(values[0], `"`)
	}
	return ""
}

// reportIgnoredKeys names, in a response header, the idempotency keys of a call that the decision
// ignored.
func reportIgnoredKeys(w http.ResponseWriter, c *call, header string) {
	op, ignored := c.req.Op, c.res.Key == decision.KeyIgnored
	if op == decision.TopUp || op == decision.Read {
		return
	}
	var names []string
	if ignored {
		names = append(names, decision.IdempotencyArg)
	}
	if header != "" && (ignored || header != c.req.IdempotencyKey) {
		names = append(names, idempotencyHeader)
	}
	if names != nil {
		w.Header()[api.HeaderIgnored] = []string{strings.Join(names, ", ")}
	}
}

// ageOf returns the age of the take that a refund undoes, or 0.
func ageOf(r *http.Request) (time.Duration, error) {
	text := r.Header.Get(api.HeaderAge)
	ms, err := strconv.ParseUint(text, 10, 40)
	if err != nil && text != "" {
		return 0, api.Refuse("%s must be the whole number of milliseconds since the take", api.HeaderAge)
	}
	return time.Duration(ms) * time.Millisecond, nil
}
