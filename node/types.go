package node

import "github.com/openclaw/edge/node/internal/limiter"

// ErrUnknownLimit is wrapped by the error for a name that is neither a limit nor a group.
var ErrUnknownLimit = limiter.ErrUnknownLimit

type (
	// Limit is an active limit.
	Limit = limiter.Limit
	// Decision is the result of a take.
	Decision = limiter.Decision
)
