package listen

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"testing"
	"time"
)

func listenLocally(t *testing.T, share Share) *listener {
	t.Helper()
	l, err := On("127.0.0.1:0", share, NewRefused(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.(*listener)
}

func dial(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	c, err := net.Dial(l.Addr().Network(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func TestEndIdleSparesBusyConnections(t *testing.T) {
	for _, c := range []struct {
		what            string
		share           Share
		state           http.ConnState
		isHTTP2         bool
		idle            time.Duration
		isBusy, isEnded bool
	}{
		{what: "in a request", share: API, state: http.StateActive, isBusy: true},
		{what: "just used", share: API, state: http.StateIdle, idle: time.Hour, isBusy: true},
		{what: "idle", share: API, state: http.StateIdle, isEnded: true},
		{what: "idle HTTP/2", share: API, state: http.StateIdle, isHTTP2: true},
		{what: "new Redis client", share: Redis, state: http.StateActive, idle: time.Hour, isBusy: true},
		{what: "silent Redis client", share: Redis, state: http.StateActive, isEnded: true},
	} {
		l := listenLocally(t, c.share)
		io.WriteString(dial(t, l), "x")
		accepted, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		NoteIdle(accepted, c.state)
		accepted.(*conn).isHTTP2.Store(c.isHTTP2)
		isBusy := l.EndIdle(time.Now().Add(-c.idle))
		_, err = accepted.Read(make([]byte, 1))
		if isBusy != c.isBusy || errors.Is(err, os.ErrDeadlineExceeded) != c.isEnded {
			t.Errorf("%s: busy=%v, and a read returns %v", c.what, isBusy, err)
		}
		accepted.Close()
	}
}
