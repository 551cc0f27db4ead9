package main

import (
	"errors"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// stopPreempting sets the scheduling policy of the process to SCHED_BATCH, unless the operator has
// chosen a policy or a nice value. The node keeps its share of the CPU, but no longer preempts a
// proxy on the same core for each request. The proxy finishes its pending events first, and the
// node then answers their requests in one batch.
func stopPreempting() error {
	for range 3 { // repeat, because a thread that starts during a pass may inherit the old policy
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
