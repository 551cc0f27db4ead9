//go:build !linux

package listen

// makePrivate does nothing: only the umask protects a new socket until its file has the configured mode.
func makePrivate(uintptr) {}
