package main

import (
	"errors"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// stopPreempting gives the process the policy SCHED_BATCH, unless the operator has chosen a policy or a nice value. It keeps its share of the CPU,
// but does not interrupt a proxy on the same core for each request. The proxy finishes its events first, and the node answers them together.
func stopPreempting() error {
	for range 3 { // a thread that starts meanwhile may inherit the old policy
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name())
			attr, err := unix.SchedGetAttr(id, 0)
			if err == nil && attr.Policy == unix.SCHED_NORMAL && attr.Nice == 0 {
				err = unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_BATCH}, 0)
			}
			if err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
	}
	return nil
}
