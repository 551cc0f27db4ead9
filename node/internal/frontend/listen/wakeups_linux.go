package listen

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// readPolled is a Unix connection that wakes the process only when there is something to read.
//
// Go polls every socket for both reading and writing. Unlike TCP, a Unix socket reports that it is
// writable each time its peer reads, which wakes the node once more for each response. So Go's
// poller is given an epoll instance instead, which watches the socket for reading only.
type readPolled struct {
	syscall.RawConn          // the RawConn of epoll
	epoll           *os.File // the epoll instance, which holds the read deadline
	fd              int      // the socket; use it only in a callback of RawConn, or with mu held and closed false
	local, remote   net.Addr

	mu      sync.Mutex // guards what follows
	writer  *os.File   // fd registered with Go's poller; nil until the first Write
	writeBy time.Time
	closed  bool
}

// withFewerWakeups replaces a new connection with a readPolled. If that fails, it returns the
// connection as it is.
func withFewerWakeups(c *net.UnixConn) stream {
	p := &readPolled{local: c.LocalAddr(), remote: c.RemoteAddr()}
	raw, err := c.SyscallConn()
	if err != nil || raw.Control(func(fd uintptr) { p.fd, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) }) != nil || err != nil {
		return c
	}
	if !p.watch() {
		_ = unix.Close(p.fd)
		return c
	}
	c.Close()
	return p
}

func (p *readPolled) watch() bool {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return false
	}
	ok := unix.SetNonblock(fd, true) == nil && unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, p.fd, &unix.EpollEvent{Events: unix.EPOLLIN}) == nil
	p.epoll = os.NewFile(uintptr(fd), "socket")
	if p.RawConn, err = p.epoll.SyscallConn(); !ok || err != nil || p.epoll.SetDeadline(time.Time{}) != nil { // only polled files have deadlines
		p.epoll.Close()
		return false
	}
	return true
}

func (p *readPolled) Read(b []byte) (n int, err error) {
	if failed := p.RawConn.Read(func(uintptr) bool {
		n, err = unix.Read(p.fd, b)
		return err != unix.EAGAIN //nolint:errorlint // an Errno
	}); failed != nil {
		err = failed
	}
	switch {
	case err != nil:
		return 0, &net.OpError{Op: "read", Net: "unix", Addr: p.local, Err: err}
	case n == 0 && len(b) > 0:
		return 0, io.EOF
	}
	return n, nil
}

// Write registers the socket with Go's poller, after which the node is again woken each time the
// peer reads. The HTTP fast path avoids that by writing to the descriptor directly, and calls Write
// only if the socket's buffer is full.
func (p *readPolled) Write(b []byte) (int, error) {
	p.mu.Lock()
	if p.writer == nil && !p.closed {
		p.writer = os.NewFile(uintptr(p.fd), "socket")
		_ = p.writer.SetWriteDeadline(p.writeBy)
	}
	w := p.writer
	p.mu.Unlock()
	if w == nil {
		return 0, net.ErrClosed
	}
	n, err := w.Write(b)
	if err != nil {
		return n, &net.OpError{Op: "write", Net: "unix", Addr: p.local, Err: err}
	}
	return n, nil
}

func (p *readPolled) SetReadDeadline(t time.Time) error { return p.epoll.SetReadDeadline(t) }

func (p *readPolled) SetWriteDeadline(t time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.writeBy = t
	if p.writer == nil {
		return nil
	}
	return p.writer.SetWriteDeadline(t)
}

func (p *readPolled) SetDeadline(t time.Time) error {
	return errors.Join(p.SetReadDeadline(t), p.SetWriteDeadline(t))
}

func (p *readPolled) CloseRead() error {
	return p.Control(func(uintptr) { _ = unix.Shutdown(p.fd, unix.SHUT_RD) })
}

func (p *readPolled) CloseWrite() error {
	return p.Control(func(uintptr) { _ = unix.Shutdown(p.fd, unix.SHUT_WR) })
}

func (p *readPolled) Close() error {
	p.mu.Lock()
	closed, w := p.closed, p.writer
	p.closed = true
	p.mu.Unlock()
	if closed {
		return net.ErrClosed
	}
	_ = unix.Shutdown(p.fd, unix.SHUT_RDWR) // unblocks a Write that was called from a callback of RawConn
	p.epoll.Close()                         // blocks until the callbacks of RawConn have returned
	if w != nil {
		return w.Close()
	}
	return unix.Close(p.fd)
}

func (p *readPolled) LocalAddr() net.Addr  { return p.local }
func (p *readPolled) RemoteAddr() net.Addr { return p.remote }

func (p *readPolled) SyscallConn() (syscall.RawConn, error) { return rawSocket{p}, nil }

// rawSocket waits on the epoll instance, and passes the socket's descriptor to its callbacks.
type rawSocket struct{ p *readPolled }

func (r rawSocket) Control(f func(uintptr)) error {
	return r.p.Control(func(uintptr) { f(uintptr(r.p.fd)) })
}

func (r rawSocket) Read(f func(uintptr) bool) error {
	return r.p.RawConn.Read(func(uintptr) bool { return f(uintptr(r.p.fd)) })
}

func (rawSocket) Write(func(uintptr) bool) error { return errors.ErrUnsupported }
