package disk

import (
	"math"
	"syscall"
)

// FreeSpace implements persist.SpaceChecker.
func (d *Store) FreeSpace() int64 {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(d.dir, &fs); err != nil || fs.Blocks == 0 { // some file systems report no size
		return math.MaxInt64
	}
	return int64(min(fs.Bavail*uint64(fs.Bsize), math.MaxInt64))
}
