//go:build !linux

package listen

import "net"

func withFewerWakeups(c *net.UnixConn) stream { return c }

// makePrivate does nothing: only the umask protects a new socket until its file has the configured mode.
func makePrivate(uintptr) {}
