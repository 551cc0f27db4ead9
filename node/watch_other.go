//go:build !linux

package node

// isBeingWritten returns false, because only Linux can tell.
func isBeingWritten(string) bool { return false }
