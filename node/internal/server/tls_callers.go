package server

import (
	"crypto/tls"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/openclaw/edge/node/internal/diagnostics/handshake"
	"github.com/openclaw/edge/node/internal/diagnostics/rejections"
)

// This file connects every TLS port to package handshake, and reports the callers that fail.

// tlsFailures counts failed callers, and logs each cause at most once a minute.
type tlsFailures struct {
	monitor *rejections.Monitor
	log     *slog.Logger

	mu       sync.Mutex // guards loggedAt
	loggedAt map[handshake.Cause]time.Time
}

func (f *tlsFailures) record(c net.Conn, cause handshake.Cause, err error) {
	host, _, _ := net.SplitHostPort(c.RemoteAddr().String()) // TLS is only on TCP
	f.monitor.FailedTLS(rejections.TLSCaller{Cause: string(cause), Address: host})
	if f.isDue(cause, time.Now()) {
		f.log.Warn("tls: callers are rejected, because "+string(cause), "address", host, "listener", c.LocalAddr().String(), "err", err)
	}
}

func (f *tlsFailures) isDue(cause handshake.Cause, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.loggedAt[cause]) < time.Minute {
		return false
	}
	f.loggedAt[cause] = now
	return true
}

// watchHandshakes passes on the results of the handshakes of a listener's TLS connections. The fast
// path also returns those that have failed.
type watchHandshakes struct{ net.Listener }

func (l watchHandshakes) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if secure, ok := c.(*tls.Conn); ok {
		// The handshake runs once, under the server's deadline, and both callers get its result. It
		// ends with the connection at the latest.
		go func() { handshake.Of(secure).Finished(secure.Handshake()) }() //nolint:noctx // the server's call has the context
	}
	return c, err
}

// watchGRPCHandshakes does the same for gRPC, which makes its own TLS connections.
type watchGRPCHandshakes struct {
	credentials.TransportCredentials
}

func (w watchGRPCHandshakes) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secure, info, err := w.TransportCredentials.ServerHandshake(c)
	handshake.Of(c).Finished(err)
	return secure, info, err
}
