// Command caddy is the standard Caddy with the module of package openclaw, which limits requests
// with a node in the same process.
//
// It is a Go module of its own, so that other users of the repository do not depend on Caddy.
// Releases do not include it.
package main

import (
	_ "time/tzdata" // for the time zones of quotas

	caddycmd "github.com/caddyserver/caddy/v2/cmd"
	_ "github.com/caddyserver/caddy/v2/modules/standard"

	_ "github.com/openclaw/edge/cmd/caddy/openclaw"
)

func main() { caddycmd.Main() }
