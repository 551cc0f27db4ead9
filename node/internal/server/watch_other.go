//go:build !linux

package server

// isBeingWritten always returns false, because open writers can be detected only on Linux.
func isBeingWritten(string) bool { return false }
