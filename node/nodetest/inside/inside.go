// Package inside gives this repository's testnet the parts of a node that it cannot import. It is
// not for other programs, and any release may change it.
package inside

import (
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/internal/frontend/lane"
	"github.com/openclaw/edge/node/internal/frontend/page"
)

// SavedClock is the refill clock in a data directory's file "clock".
type SavedClock = refill.Saved

// ServePageFile responds with a file of a node's status page. If there is none of that name, it
// returns false and writes nothing.
func ServePageFile(w http.ResponseWriter, name string) bool { return page.Serve(w, name) }

// ListenFast serves requests on a node's HTTP fast path. The result accepts the connections that
// leave that path.
func ListenFast(l net.Listener, h http.Handler) net.Listener {
	return lane.Listen(lane.Config{
		Listener: l, Handler: h, Paths: httpapi.FastPaths(), State: func(net.Conn, http.ConnState) {},
		Timeout: time.Minute, Idle: time.Minute, Log: slog.Default(),
	})
}
