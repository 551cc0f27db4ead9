package main

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	logPatience = 50 * time.Millisecond // how long a caller waits for its line, unless the output is behind already
	maxLogQueue = 1 << 20               // bytes; further lines are dropped
	logLastWait = 2 * time.Second       // for the queue, when the node stops
)

// logWriter keeps a hung disk or a full pipe from blocking those who log, among them refill and gossip. While the output keeps up, a line is
// written when Write returns, so a crash loses none.
type logWriter struct {
	out     io.Writer
	dropped func(lines int) // called when the output works again; it may log

	mu     sync.Mutex // guards the rest
	queue  bytes.Buffer
	lost   int           // lines since the last call of dropped
	idle   chan struct{} // closed when the queue has been written; nil: no goroutine is writing
	behind bool          // a caller has stopped waiting for idle
}

// Write never fails: there is nowhere to report that.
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
