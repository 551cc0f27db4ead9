package lane

import (
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// run is the read loop on Linux. It avoids two costs of net.Conn, which together make up a fifth of
// the time for a response:
//
//   - Go's scheduler looks for other work around each system call that may block. These calls never
//     block, so they are made as raw calls.
//   - net.Conn reads until EAGAIN before it waits. Here, a read that does not fill the buffer is
//     taken to mean that the socket is empty.
//
// The second shortcut misses a half-close that arrives together with data, because the poller
// reports both in one event. So a session that assumes an empty socket wakes up after recheckAfter,
// and reads again. TCP_INQ would report the half-close at once, but needs the slower recvmsg.
func (s *session) run() {
	c, ok := s.conn.(syscall.Conn)
	if !ok {
		s.runPlain()
		return
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	defer func() { s.socket.direct = false }()
	for raw.Read(s.readable) != nil && s.deadline.early { // raw.Read waits for data whenever readable returns false
		s.deadline.early = false
		if s.conn.SetReadDeadline(s.deadline.until) != nil || s.isEnding() {
			return
		}
	}
}

const (
	recheckAfter = 1500 * time.Millisecond // a busy connection extends its deadline once a second, so it never reaches the recheck
	carefulReads = 8                       // initial reads that do not assume an empty socket, so that a client like nc -N ends promptly
)

// readable is the callback for RawConn.Read. It serves all requests that have arrived, and returns
// false to wait for more.
func (s *session) readable(fd uintptr) (done bool) {
	s.socket.direct = true
	s.socket.fd = fd
	s.socket.seemsEmpty = false
	for {
		n, err := s.stream.Read(s.in.room())
		if errno, _ := err.(syscall.Errno); n == 0 && errno == unix.EAGAIN { //nolint:errorlint // neither the socket nor TLS wraps it
			break
		}
		if !s.take(n, err) {
			return true
		}
	}
	if !s.socket.seemsEmpty || s.deadline.early {
		return false
	}
	recheck := time.Now().Add(recheckAfter)
	s.deadline.early = recheck.Before(s.deadline.until)
	return s.deadline.early && (s.conn.SetReadDeadline(recheck) != nil || s.isEnding())
}

// socket is a connection that uses its file descriptor directly while run is active. Read then
// returns EAGAIN instead of blocking. crypto/tls treats EAGAIN as a timeout, and later resumes with
// the partial record that it has buffered.
//
// It calls recvfrom and sendto because, unlike read and write, they bypass the kernel's file layer.
type socket struct {
	net.Conn
	direct     bool
	fd         uintptr
	reads      uint64
	seemsEmpty bool
	hurried    int // how many more writes go ahead without yielding
}

func (s *socket) Read(b []byte) (int, error) {
	switch {
	case !s.direct:
		return s.Conn.Read(b)
	case s.seemsEmpty:
		return 0, unix.EAGAIN
	}
	n, errno := s.receive(b, 0)
	switch {
	case errno != 0:
		return 0, errno
	case n == 0:
		return 0, io.EOF
	}
	s.reads++
	s.seemsEmpty = int(n) < len(b) && s.reads > carefulReads
	return int(n), nil
}

func (s *socket) receive(b []byte, flags uintptr) (n uintptr, errno syscall.Errno) {
	n, _, errno = unix.RawSyscall6(unix.SYS_RECVFROM, s.fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), flags, 0, 0)
	return n, errno
}

// isOpen reports whether the socket has neither unread data nor an end.
func (s *socket) isOpen() bool {
	if !s.direct {
		return false
	}
	var next [1]byte
	_, errno := s.receive(next[:], unix.MSG_PEEK)
	return errno == unix.EAGAIN
}

func (s *socket) Write(b []byte) (int, error) {
	if !s.direct {
		return s.Conn.Write(b)
	}
	s.gather()
	n, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, s.fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), unix.MSG_NOSIGNAL, 0, 0)
	if errno != 0 {
		n = 0
	}
	if int(n) == len(b) {
		return len(b), nil
	}
	more, err := s.Conn.Write(b[n:]) // blocks until the rest is written, or returns the error
	return int(n) + more, err
}

// turns advances whenever a socket of the process is about to write.
var turns atomic.Uint64

const (
	longYield     = 5 * time.Millisecond // half of the scheduler's time slice
	hurriedWrites = 64                   // writes without a yield, after one that was useless or long
)

// gather lets the other connections that have a request compute their responses first, so that all
// are written in a row. A proxy that waits for several is then woken once, and the writer pays for
// each wake-up. But a yield can wake an idle thread, or put the response behind background work. So
// a socket that was alone, or waited long, stops yielding for a while.
func (s *socket) gather() {
	mine := turns.Add(1)
	if s.hurried > 0 {
		s.hurried--
		return
	}
	start := time.Now()
	runtime.Gosched()
	if turns.Add(1) == mine+1 || time.Since(start) > longYield {
		s.hurried = hurriedWrites
	}
}
