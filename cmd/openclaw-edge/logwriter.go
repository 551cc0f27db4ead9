package main

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	logPatience = 50 * time.Millisecond // how long Write waits for its line to be written, unless the output has already fallen behind
	maxLogQueue = 1 << 20               // bytes; further lines are dropped
	logLastWait = 2 * time.Second       // how long a stopping node waits for the queue to be written
)

// logWriter keeps a hung disk or a full pipe from blocking the goroutines that log, which include
// refill and gossip. As long as the output keeps up, a line has been written when Write returns, so
// a crash loses no lines.
type logWriter struct {
	out     io.Writer
	dropped func(lines int) // reports the number of dropped lines once the output works again; it may log

	mu     sync.Mutex // guards the fields below
	queue  bytes.Buffer
	lost   int           // lines dropped since the last call of dropped
	idle   chan struct{} // closed when the queue has been written; nil: no goroutine is writing
	behind bool          // a caller has timed out waiting on the idle channel, so Write no longer waits
}

// Write queues a line for the output. It never returns an error, because a failure of the log
// cannot be reported anywhere.
func (w *logWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	if w.queue.Len() < maxLogQueue {
		w.queue.Write(line)
	} else {
		w.lost++
	}
	if w.idle == nil {
		w.idle = make(chan struct{})
		go w.drain()
	}
	behind := w.behind
	w.mu.Unlock()
	if !behind {
		w.flush(logPatience)
	}
	return len(line), nil
}

// flush waits until the queue has been written, or for at most d.
func (w *logWriter) flush(d time.Duration) {
	w.mu.Lock()
	idle := w.idle
	w.mu.Unlock()
	if idle == nil {
		return
	}
	select {
	case <-idle:
	case <-time.After(d):
		w.mu.Lock()
		w.behind = w.behind || w.idle == idle
		w.mu.Unlock()
	}
}

// drain writes until the queue is empty.
func (w *logWriter) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.queue.Len() > 0 {
		lines, lost := w.queue, w.lost
		w.queue, w.lost = bytes.Buffer{}, 0
		w.mu.Unlock()
		for line := range bytes.Lines(lines.Bytes()) { // one by one, so that lines of processes that share a pipe stay whole
			_, _ = w.out.Write(line)
		}
		if lost > 0 {
			w.dropped(lost)
		}
		w.mu.Lock()
	}
	close(w.idle)
	w.idle, w.behind = nil, false
}
