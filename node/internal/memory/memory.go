// Package memory finds out how much memory this process can use.
package memory

import (
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/procfs"
)

// Limit returns the size in bytes that the process's resident memory can reach now, or +Inf if no limit is known. It reads several files.
func Limit() float64 {
	return lowest(memlimit.FromCgroup, memlimit.FromSystem, fromEnvironment, available(procfs.DefaultMountPoint))
}

// lowest ignores sources that fail, because most systems lack some of them.
func lowest(sources ...memlimit.Provider) float64 {
	limit := math.Inf(1)
	for _, source := range sources {
		if bytes, err := source(); err == nil && bytes > 0 {
			limit = min(limit, float64(bytes))
		}
	}
	return limit
}

// fromEnvironment returns GOMEMLIMIT. Without that variable, the runtime's limit is derived from the cgroup's, and is no limit of its own.
func fromEnvironment() (uint64, error) {
	if os.Getenv("GOMEMLIMIT") == "" {
		return 0, memlimit.ErrNoLimit
	}
	return uint64(debug.SetMemoryLimit(-1)), nil
}

// available returns a source for what other processes leave of the machine's memory. proc is the mount point of Linux's proc file system.
func available(proc string) memlimit.Provider {
	return func() (uint64, error) {
		fs, err := procfs.NewFS(proc)
		if err != nil {
			return 0, err
		}
		machine, err := fs.Meminfo()
		if err != nil || machine.MemAvailableBytes == nil {
			return 0, memlimit.ErrNoLimit
		}
		self, err := fs.Self()
		if err != nil {
			return 0, err
		}
		status, err := self.NewStatus()
		return *machine.MemAvailableBytes + status.VmRSS, err
	}
}
