package listen

import (
	"net"
	"testing"
	"time"
)

func TestQueuedConnectionsAreAcceptedBeforeTheSocketCloses(t *testing.T) {
	l := listenLocally(t, API)
	const queued = 3
	for range queued {
		dial(t, l)
	}
	go func() {
		emptyBacklog(l.Listener, time.Now().Add(time.Minute))
		l.Close()
	}()
	for range queued {
		time.Sleep(10 * time.Millisecond) // a server that has fallen behind
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
	}
}

func TestNoConnectionJoinsAnEmptiedQueue(t *testing.T) {
	l := listenLocally(t, API)
	emptyBacklog(l.Listener, time.Now())
	if c, err := net.DialTimeout("tcp", l.Addr().String(), 50*time.Millisecond); err == nil {
		c.Close()
		t.Error("a connection was established, which closing the socket would reset")
	}
}
