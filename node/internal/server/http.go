package server

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/internal/frontend/lane"
	"github.com/openclaw/edge/node/internal/frontend/listen"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
)

// Bounds of one connection; how many there may be: node/internal/frontend/listen. A take is answered in microseconds:
// what is slower than this is the client, or silent, and is cut off. One deadline serves header and
// body: another one would cost every request a third of what the take does.
const (
	callTimeout = 5 * time.Second
	idleTimeout = 2 * time.Minute
	stopTimeout = 5 * time.Second
	maxHeader   = 32 << 10
)

// fastPath serves simple requests for decisions itself, unless the config turns that off. It
// returns the other connections for net/http.
func (s *Server) fastPath(l net.Listener, h http.Handler, certs *certificates) net.Listener {
	if s.Settings.NoFastPath {
		return certs.listener(l)
	}
	return lane.Listen(lane.Config{Listener: l, Handler: h, Paths: httpapi.FastPaths(), State: listen.NoteIdle,
		Timeout: callTimeout, Idle: idleTimeout, Log: s.Log, TLS: certs.server()})
}

func (s *Server) httpServer(h http.Handler) *http.Server {
	return &http.Server{
		Handler:        h,
		TLSConfig:      s.certs.server(), // enables HTTP/2; the listener terminates TLS
		ReadTimeout:    callTimeout,
		WriteTimeout:   scrapeTimeout + callTimeout, // counted from the request's header
		IdleTimeout:    idleTimeout,
		ConnState:      listen.NoteIdle,
		ConnContext:    connContext,
		MaxHeaderBytes: maxHeader,
		ErrorLog:       slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
	}
}

func connContext(ctx context.Context, c net.Conn) context.Context {
	return startup.WithConn(listen.ConnContext(ctx, c), c)
}

// shutdown lets calls under way finish, and cuts off those that have not by end.
func shutdown(srv *http.Server, end time.Time) {
	ctx, cancel := context.WithDeadline(context.Background(), end)
	defer cancel()
	if srv.Shutdown(ctx) != nil {
		srv.Close()
	}
}
