//go:build unix

package startup

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// hasHungUp reports whether the peer of a socket has stopped sending, even if data is still unread.
func hasHungUp(fd uintptr) bool {
	events := int16(unix.POLLIN | unix.POLLHUP)
	if runtime.GOOS == "linux" {
		events |= 0x2000 // POLLRDHUP, which other systems do not define
	}
	fds := []unix.PollFd{{Fd: int32(fd), Events: events}}
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&^unix.POLLIN != 0
}
