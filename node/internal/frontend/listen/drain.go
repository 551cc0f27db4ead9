package listen

import (
	"net"
	"time"
)

// This file implements drain.Port.

// acceptWithin is how long a server has to accept the connections that the kernel has queued.
const acceptWithin = 200 * time.Millisecond

// StopAccepting refuses new connections. Accept then blocks until Close, because a server would
// take an error for its end.
func (l *listener) StopAccepting() {
	end := time.Now().Add(acceptWithin)
	if s, ok := l.Listener.(socketListener); ok {
		s.unlink()
	}
	emptyBacklog(l.Listener, end)
	l.stopped.Store(true)
	_ = l.Listener.Close()
	select {
	case <-l.accepted: // the last connection is in l.open
	case <-time.After(time.Until(end)):
	}
}

// awaitClose is the rest of an Accept after StopAccepting.
func (l *listener) awaitClose() {
	select {
	case l.accepted <- struct{}{}:
	default:
	}
	<-l.closed
}

// Close closes the listener, but not its connections.
func (l *listener) Close() error {
	l.markClosed()
	if l.stopped.Load() {
		return nil
	}
	return l.Listener.Close()
}

// EndIdle ends the connections that have been idle since the given time, and reports whether there
// are others. It interrupts their reads, so that their server still answers what it has read, and
// ends TLS properly.
func (l *listener) EndIdle(since time.Time) (isBusy bool) {
	var idle []net.Conn
	cutoff := int64(since.Sub(began))
	l.mu.Lock()
	for c := range l.open {
		switch {
		case !c.isIdleSince(cutoff):
			isBusy = true
		case !c.isHTTP2.Load(): // the shutdown sends GOAWAY, which tells a caller what it may repeat
			idle = append(idle, c)
		}
	}
	l.mu.Unlock()
	for _, c := range idle {
		_ = c.SetReadDeadline(time.Now()) // fails only if c has been closed
	}
	return isBusy
}

func (c *conn) isIdleSince(cutoff int64) bool {
	at := c.idle.Load()
	if at == 0 && c.quiet { // it has sent nothing yet
		at = c.opened
	}
	return at != 0 && at <= cutoff
}
