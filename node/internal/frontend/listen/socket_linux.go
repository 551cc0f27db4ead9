package listen

import "syscall"

// makePrivate keeps other users out of a socket until its file has the configured mode. Linux
// creates the file with the socket's mode.
func makePrivate(fd uintptr) { _ = syscall.Fchmod(int(fd), 0o600) }
