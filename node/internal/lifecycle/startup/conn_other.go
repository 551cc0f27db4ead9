//go:build !unix

package startup

func hasHungUp(uintptr) bool { return false }
