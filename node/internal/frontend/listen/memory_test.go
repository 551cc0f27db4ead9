package listen

import (
	"bufio"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/frontend/connmem"
	"github.com/openclaw/edge/node/internal/frontend/lane"
)

func poolOf(bytes int64) (*connmem.Pool, *atomic.Int64) {
	allowance := new(atomic.Int64)
	allowance.Store(bytes)
	return connmem.NewPool(allowance.Load, slog.New(slog.DiscardHandler)), allowance
}

func listenIn(t *testing.T, p *connmem.Pool, share Share) *listener {
	t.Helper()
	l := listenLocally(t, share)
	l.CountIn(p, false)
	return l
}

// accept returns the server's end of a new connection.
func accept(t *testing.T, l *listener) net.Conn {
	t.Helper()
	dial(t, l)
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// ended returns the indexes of the connections on which a server reads EOF.
func ended(conns ...net.Conn) (indexes []int) {
	for i, c := range conns {
		c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		if _, err := c.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func TestLongestIdleConnectionOfAnyPortMakesRoom(t *testing.T) {
	p, _ := poolOf(grpcBytes + redisBytes + 3*httpBytes - 1)
	api := listenIn(t, p, API)
	calling := accept(t, listenIn(t, p, GRPC))
	connmem.Of(calling.LocalAddr()).AddCalls(1)
	used := accept(t, api)
	silent := accept(t, listenIn(t, p, Redis))
	NoteIdle(used, http.StateIdle)
	if got := ended(calling, used, silent, accept(t, api), accept(t, api)); !slices.Equal(got, []int{2}) {
		t.Errorf("connections %v have ended, want only the silent one", got)
	}
}

func TestBusyConnectionsAreKeptAndNewOnesRejected(t *testing.T) {
	p, _ := poolOf(0)
	l := listenIn(t, p, API)
	var busy []net.Conn
	for range leastShare {
		c := accept(t, l)
		NoteIdle(c, http.StateActive)
		busy = append(busy, c)
	}
	if _, ok := Hold(ConnContext(t.Context(), busy[0])); ok {
		t.Error("a caller may wait although there is no room")
	}
	go l.Accept()
	if ended(busy...) != nil {
		t.Error("a busy connection has ended")
	}
	extra := dial(t, l)
	extra.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := extra.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("a further connection was admitted")
	}
}

func TestShrinkingAllowanceSparesRequestsInProgress(t *testing.T) {
	for _, path := range []string{"/fast", "/slow"} {
		p, allowance := poolOf(1 << 20)
		go p.Run(t.Context())
		l := listenIn(t, p, API)
		entered, proceed := make(chan struct{}), make(chan struct{})
		handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "wait" {
				close(entered)
				<-proceed
			}
			if r.Context().Err() != nil {
				w.WriteHeader(http.StatusGone)
			}
		})
		srv := &http.Server{Handler: handler, ConnState: NoteIdle}
		defer srv.Close()
		go srv.Serve(lane.Listen(lane.Config{Listener: l, Handler: handler, Paths: []string{"/fast"}, State: NoteIdle, Timeout: time.Minute, Idle: time.Minute}))
		ask := func(c net.Conn, text string) error {
			c.SetDeadline(time.Now().Add(10 * time.Second))
			io.WriteString(c, text)
			response, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err == nil && response.StatusCode != http.StatusOK {
				return errors.New(response.Status)
			}
			return err
		}
		const header = " HTTP/1.1\r\nHost: localhost\r\n\r\n"
		waiting, partial, idle := dial(t, l), dial(t, l), dial(t, l)
		io.WriteString(waiting, "GET "+path+"?wait"+header)
		<-entered
		// The fast path reads the start of the second request together with the first.
		if err := errors.Join(ask(partial, "GET /fast"+header+"GET "+path), ask(idle, "GET "+path+header)); err != nil {
			t.Fatal(err)
		}

		allowance.Store(0)
		if _, err := idle.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("%s: a read on the idle connection returns %v", path, err)
		}
		close(proceed)
		if err := errors.Join(ask(waiting, ""), ask(partial, header)); err != nil {
			t.Errorf("%s: a request in progress failed: %v", path, err)
		}
	}
}

func TestGrownBuffersCount(t *testing.T) {
	p, _ := poolOf(4 * httpBytes)
	l := listenIn(t, p, API)
	large := accept(t, l)
	connmem.Of(large).NoteBuffers(2 * httpBytes)
	if got := ended(large, accept(t, l)); !slices.Equal(got, []int{0}) {
		t.Errorf("connections %v have ended, want only the large one", got)
	}
}
