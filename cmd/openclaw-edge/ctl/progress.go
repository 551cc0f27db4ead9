package ctl

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const progressEvery = 200 * time.Millisecond

// progress keeps one line on standard error up to date, if that is a terminal. stop erases the
// line, and may be called twice.
func (s *session) progress(status func() string) (stop func()) {
	if !s.liveErrs {
		return func() {}
	}
	began, done := time.Now(), make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		tick := time.NewTicker(progressEvery)
		defer tick.Stop()
		for {
			fmt.Fprintf(s.errs, "\r\x1b[K%s (%v)", status(), time.Since(began).Truncate(time.Second))
			select {
			case <-tick.C:
			case <-done:
				fmt.Fprint(s.errs, "\r\x1b[K")
				return
			}
		}
	})
	return sync.OnceFunc(func() {
		close(done)
		running.Wait()
	})
}

// byteCount counts what is written to it.
type byteCount struct{ atomic.Int64 }

func (c *byteCount) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

func fileSize(bytes int64) string {
	switch {
	case bytes < 1000:
		return Plural(int(bytes), "byte")
	case bytes < 1e6:
		return fmt.Sprintf("%.1f kB", float64(bytes)/1e3)
	}
	return fmt.Sprintf("%.1f MB", float64(bytes)/1e6)
}
