//go:build unix

package listen

import (
	"math"
	"syscall"
)

// openFiles returns the maximum number of files that the process may have open, or 1024 if the limit cannot be read.
func openFiles() int {
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) != nil {
		return 1024
	}
	return int(min(limit.Cur, math.MaxInt32))
}
