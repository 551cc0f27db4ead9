package drain

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// port has one connection, which was last used and is closed at fixed times.
type port struct {
	net.Listener
	usedAt, closedAt time.Time
}

func (port) StopAccepting() {}

func (p port) EndIdle(since time.Time) bool {
	return p.usedAt.After(since) && time.Now().Before(p.closedAt)
}

func TestADrainWaitsOnlyForBusyConnections(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ idleFor, closesAfter, want time.Duration }{
		{time.Second, time.Hour, 0},
		{900 * ms, 300 * ms, 300 * ms},
		{0, time.Hour, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			new(Drain).Run(port{}, nil, port{usedAt: began.Add(-c.idleFor), closedAt: began.Add(c.closesAfter)})
			if got := time.Since(began); got != c.want {
				t.Errorf("idle for %v: the drain took %v, want %v", c.idleFor, got, c.want)
			}
		})
	}
}
