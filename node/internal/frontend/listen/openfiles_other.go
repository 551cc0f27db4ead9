//go:build !unix

package listen

import "math"

// openFiles returns the maximum number of open files. These systems have no such limit.
func openFiles() int { return math.MaxInt32 }
