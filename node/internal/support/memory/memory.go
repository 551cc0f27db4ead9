// Package memory finds out how much memory this process can use, and whether more data fits into it.
package memory

import (
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/procfs"
)

// unlimited stands for an unknown limit in integer arithmetic.
const unlimited = 1 << 56

// Limit returns the size in bytes that the process's resident memory can reach now, or +Inf if no
// limit is known. It reads several files.
func Limit() float64 {
	return min(hardLimit(), lowest(fromEnvironment, available(procfs.DefaultMountPoint)))
}

// hardLimit returns the limit of the container, unit or machine. Other processes do not change it.
func hardLimit() float64 {
	_, hard := HardLimits()
	if hard == unlimited {
		return math.Inf(1)
	}
	return float64(hard)
}

// fromDataLimit returns three quarters of ulimit -d, because that also counts memory that is mapped
// but not resident.
func fromDataLimit() (uint64, error) {
	self, err := procfs.Self()
	if err != nil {
		return 0, err
	}
	limits, err := self.Limits()
	return limits.DataSize / 4 * 3, err
}

// lowest returns the smallest limit that any source reports, or +Inf. It ignores sources that fail,
// because most systems lack some of them.
func lowest(sources ...memlimit.Provider) float64 {
	limit := math.Inf(1)
	for _, source := range sources {
		if bytes, err := source(); err == nil && bytes > 0 {
			limit = min(limit, float64(bytes))
		}
	}
	return limit
}

// fromEnvironment returns the limit set by GOMEMLIMIT. If that variable is unset, the runtime's
// memory limit is derived from the cgroup's limit, and so is ignored here.
func fromEnvironment() (uint64, error) {
	if os.Getenv("GOMEMLIMIT") == "" {
		return 0, memlimit.ErrNoLimit
	}
	return uint64(debug.SetMemoryLimit(-1)), nil
}

// available returns a source that reports the machine's available memory plus this process's
// resident memory. proc is the mount point of Linux's proc file system.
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
