//go:build !linux

package disk

import "math"

// FreeSpace implements persist.SpaceChecker. The free space is known only on Linux.
func (d *Store) FreeSpace() int64 { return math.MaxInt64 }
