package redis

import (
	"context"
	"time"

	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
)

func (t *session) gate() *startup.Gate {
	if t.start == nil {
		t.start = decision.GateOf(t.Limiter)
	}
	return t.start
}

// awaitData reports whether the node may decide a command or a transaction. Commands that arrive
// together share one wait.
func (t *session) awaitData() bool {
	if t.gate().IsLoading() {
		waited := time.Since(clockOrigin) - t.began
		if !t.start.AwaitData(context.Background(), t.conn, startup.MaxWait-waited) {
			return false
		}
	}
	t.start.AwaitWindow()
	t.start.Use()
	return true
}

// decline ends the connection without a reply, because clients try another node only if this one
// looks unreachable. The exception is a request that decision.Decline denies.
func (t *session) decline(c *command, args [][]byte) {
	start := len(t.out)
	switch c.name {
	case "TAKE", "DECIDE", "RESERVE", "CL.THROTTLE":
		t.declines = true
		t.execute(c, args)
		t.declines = false
	default:
		t.count(c.name, resultError)
	}
	if resultOf(t.out[start:]) != resultDenied {
		t.out, t.quit = t.out[:start], true
	}
}
