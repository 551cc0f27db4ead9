package listen

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// OnSocket listens for the HTTP API on a Unix socket, which Close removes. All peers have the
// address 127.0.0.1, and share its connection limit.
func OnSocket(path string, mode fs.FileMode, refused *prometheus.CounterVec, log *slog.Logger) (net.Listener, error) {
	if err := removeStale(path); err != nil {
		return nil, err
	}
	private := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error { return c.Control(makePrivate) }}
	l, err := private.Listen(context.Background(), "unix", path)
	if errors.Is(err, syscall.EINVAL) {
		return nil, fmt.Errorf("%w (the path of a socket can have about 100 bytes)", err)
	}
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, mode); err != nil {
		l.Close()
		return nil, err
	}
	share := API
	share.part *= 2 // a connection may need two file descriptors; see readPolled
	return newListener(socketListener{l.(*net.UnixListener)}, share, refused, log), nil
}

// removeStale removes a socket file that refuses connections, such as one left by a crash. It
// returns an error if anything else is at path.
func removeStale(path string) error {
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return fmt.Errorf("%s exists and is not a socket", path)
	}
	dialer := net.Dialer{Timeout: time.Second}
	c, err := dialer.DialContext(context.Background(), "unix", path)
	if err == nil {
		c.Close()
		return fmt.Errorf("%s is in use by another process", path)
	}
	if !errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("%s may be in use by another process: %w", path, err)
	}
	return os.Remove(path)
}

type socketListener struct{ *net.UnixListener }

func (l socketListener) Accept() (net.Conn, error) {
	c, err := l.AcceptUnix()
	if err != nil {
		return nil, err
	}
	return socketConn{withFewerWakeups(c)}, nil
}

// unlink removes the socket's file before Close, so that nobody can connect any more.
func (l socketListener) unlink() {
	l.SetUnlinkOnClose(false)
	_ = os.Remove(l.Addr().String()) // the next start replaces a file that is left
}

// socketConn hides the name of the peer's socket, which the peer chooses and which could look like
// any IP address.
type socketConn struct{ stream }

func (socketConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
