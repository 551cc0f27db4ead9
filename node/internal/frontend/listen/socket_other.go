//go:build !linux

package listen

import (
	"net"
	"time"
)

func withFewerWakeups(c *net.UnixConn) stream { return c }

// emptyBacklog does nothing: closing the listener resets the connections that have not been accepted.
func emptyBacklog(net.Listener, time.Time) {}

// makePrivate does nothing: only the umask protects a new socket until its file has the configured
// mode.
func makePrivate(uintptr) {}
