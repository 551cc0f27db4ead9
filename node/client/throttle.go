package client

import (
	"sync/atomic"
	"time"
)

// throttle bounds one kind of log message to one in ten seconds.
type throttle struct {
	allowedAt atomic.Int64 // in Unix nanoseconds
}

func (t *throttle) allow() bool {
	now, last := time.Now().UnixNano(), t.allowedAt.Load()
	since := time.Duration(now - last)
	return since.Abs() >= 10*time.Second && t.allowedAt.CompareAndSwap(last, now)
}
