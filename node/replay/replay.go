// Package replay gives the command "openclaw-edge replay" access to node/internal/accesslog/replay.
// It is for use within this module.
//
// It is not part of package node, which would link a whole node into openclawctl.
package replay

import (
	"context"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/accesslog/replay"
)

// The arguments and the result of Run.
type (
	Options = replay.Options
	Log     = replay.Log
	Report  = replay.Report
)

// Run plays access logs against the limits of a config, and reports whom they would deny. It needs
// no node, and writes no file.
func Run(ctx context.Context, cfg config.Config, o Options) (*Report, error) {
	return replay.Run(ctx, cfg, o)
}
