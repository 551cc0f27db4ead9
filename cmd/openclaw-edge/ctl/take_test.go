package ctl

import (
	"testing"

	"github.com/openclaw/edge/node/api"
)

// The response to an undecided take has no real balance, so the message must not show one.
func TestUndecidedTakeShowsNoBalance(t *testing.T) {
	got := taken(&api.Take{Limit: "credits", Key: "acme", Capacity: 5, RetryAfterMS: 1000, Reason: api.ReasonUndecided})
	const want = "denied: credits/acme is undecided, because the limit has no leader or no room for the key; retry in 1s"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
