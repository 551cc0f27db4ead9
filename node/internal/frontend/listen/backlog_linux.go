package listen

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// dropSYN is a socket filter that drops the first packet of a TCP handshake.
var dropSYN = []unix.SockFilter{
	{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: 13},         // the flags of the TCP header
	{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: 2, Jf: 1}, // SYN
	{Code: unix.BPF_RET | unix.BPF_K, K: 0},
	{Code: unix.BPF_RET | unix.BPF_K, K: ^uint32(0)},
}

// emptyBacklog waits until the server has accepted the connections in the kernel's queue, or until
// end. Closing the listener would reset them, although their callers may have sent a request. From
// then on, a caller's SYN is dropped, and refused when it is repeated.
func emptyBacklog(l net.Listener, end time.Time) {
	socket, ok := l.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { // fails only if l has been closed
		awaitAccepts(fd, end) // before the filter, because a dropped SYN delays its caller by a second
		filter := unix.SockFprog{Len: uint16(len(dropSYN)), Filter: &dropSYN[0]}
		_ = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &filter) // without it, the queue may fill again
		awaitAccepts(fd, end)
	})
}

func awaitAccepts(fd uintptr, end time.Time) {
	for hasBacklog(fd) && time.Now().Before(end) {
		time.Sleep(100 * time.Microsecond)
	}
}

func hasBacklog(fd uintptr) bool {
	ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
	return ready > 0 || err != nil
}
