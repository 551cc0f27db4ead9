// Package observe gives the command "openclaw-edge observe" access to
// node/internal/accesslog/observe. It is for use within this module.
package observe

import (
	"context"

	"github.com/openclaw/edge/node/internal/accesslog/observe"
)

// Options is the argument of Run.
type Options = observe.Options

// Run reports the responses in a live access log to a node, until the log ends or ctx is canceled.
func Run(ctx context.Context, o Options) error { return observe.Run(ctx, o) }
