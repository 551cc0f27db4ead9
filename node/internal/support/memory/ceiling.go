package memory

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// A ceiling is --max-memory, or the hard limit while that is lower. A nil ceiling stands for a node
// without --max-memory.
type ceiling struct {
	setting int64
	limits  *hardLimits
	current atomic.Int64
}

func newCeiling(setting int64) *ceiling {
	if setting <= 0 {
		return nil
	}
	c := &ceiling{setting: setting, limits: process}
	c.refresh()
	return c
}

// bytes returns the ceiling as of the last refresh, or 0 without --max-memory.
func (c *ceiling) bytes() int64 {
	if c == nil {
		return 0
	}
	return c.current.Load()
}

// refresh follows a resize of the container or unit. It reads files only once in rereadSeconds.
func (c *ceiling) refresh() {
	if c != nil {
		_, hard := c.limits.get()
		c.current.Store(min(c.setting, hard))
	}
}

// HardLimits returns the limit of the container or unit, and the lowest of that, the machine's
// memory and ulimit -d, in bytes. Other processes do not change them. Without a limit, a value is
// larger than any memory. It reads files only once in rereadSeconds.
func HardLimits() (container, hard int64) { return process.get() }

// process has the limits of this process, which all its nodes share.
var process = &hardLimits{
	container: []source{{read: memlimit.FromCgroup}, {read: fromMemoryHigh(os.DirFS("/"))}},
	machine:   []source{{read: memlimit.FromSystem}, {read: fromDataLimit}},
	period:    realPeriod,
}

const rereadSeconds = 2

// realPeriod returns a number that changes every rereadSeconds. It avoids package time, because a
// test would then read files for each period of days of virtual time.
func realPeriod() int64 {
	var now syscall.Timeval
	_ = syscall.Gettimeofday(&now) // it fails only for a bad pointer
	return now.Nano() / 1e9 / rereadSeconds
}

// hardLimits caches the limits that the operating system enforces.
type hardLimits struct {
	period func() int64 // never 0

	mu                 sync.Mutex // guards the rest. It is held during the reads, so that no caller sees limits before the first one
	readIn             int64      // the period of the last read
	container, machine []source
}

func (h *hardLimits) get() (container, hard int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if period := h.period(); period != h.readIn {
		h.readIn = period
		reread(h.container)
		reread(h.machine)
	}
	container = lowestKnown(h.container)
	return container, min(container, lowestKnown(h.machine))
}

// A source is one limit, with the result of its last successful read.
type source struct {
	read  memlimit.Provider
	bytes uint64 // 0: no limit is known
}

// reread keeps the value of a source that fails. A flood can use up the file descriptors, and must
// not lift the limit that way.
func reread(sources []source) {
	for i := range sources {
		switch bytes, err := sources[i].read(); {
		case errors.Is(err, memlimit.ErrNoLimit):
			sources[i].bytes = 0
		case err == nil && bytes > 0:
			sources[i].bytes = bytes
		}
	}
}

func lowestKnown(sources []source) int64 {
	limit := uint64(unlimited)
	for _, s := range sources {
		if s.bytes > 0 {
			limit = min(limit, s.bytes)
		}
	}
	return int64(limit)
}
