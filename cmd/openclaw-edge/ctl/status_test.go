package ctl

import "testing"

func TestStatusShowsWhichTokenIsUsedWithoutUsingOne(t *testing.T) {
	write := inEmptyShell(t)
	const old, both = "old-0123456789abcdef", "old-0123456789abcdef,new-0123456789abcdef"
	t.Setenv(apiEnv, both)
	write("edge.yaml", "limits: [{name: api, capacity: 5, refill_rate: 1}]\napi: {token_env: OPENCLAW_API_TOKEN, require_token: true}\n")
	_, _, stop := startNode(t, ".")
	defer stop()
	expectOutput(t, "status --data-dir data", 0, "the first token has not been used")

	t.Setenv(apiEnv, old)
	expectOutput(t, "take api ann --data-dir data", 0, "allowed")
	t.Setenv(apiEnv, both)
	expectOutput(t, "status --data-dir data", 0, "the first token was last used ")
	expectOutput(t, "status --data-dir data", 0, "the second token has not been used")
}
