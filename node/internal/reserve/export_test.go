package reserve

import (
	"time"

	"github.com/openclaw/edge/node/internal/limiter"
)

// Calls are those of a Go program. Their package imports this one, so the tests inside this package
// get them from calls_test.go.
type Calls interface {
	Take(limit, key string, cost int64) (limiter.Decision, error)
	Reserve(limit, key string, cost int64, ttl time.Duration) (Reserved, error)
	Charge(limit, key string, cost int64) (limiter.Bucket, error)
	Look(limit, key string) (limiter.Bucket, error)
}

var NewCalls func(*Reservations) Calls
