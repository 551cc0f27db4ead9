package lane

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/openclaw/edge/testnet/seeds"
)

// busyConn returns a connection that has made more than carefulReads requests, so that the server
// uses its read shortcut.
func busyConn(t *testing.T) (*net.TCPConn, *bufio.Reader) {
	address, _, _ := served(t, true, time.Minute)
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(30 * time.Second)) // less than the server's idle timeout
	responses := bufio.NewReader(c)
	for range 2 * carefulReads {
		io.WriteString(c, check)
		wantResponse(t, responses)
	}
	return c.(*net.TCPConn), responses
}

func wantResponse(t *testing.T, responses *bufio.Reader) {
	t.Helper()
	if response, err := http.ReadResponse(responses, nil); err != nil || response.StatusCode != http.StatusTooManyRequests {
		t.Fatalf("got %v, %v", response, err)
	}
}

func TestAHalfCloseInTheSegmentOfARequestIsNoticed(t *testing.T) {
	seeds.SkipSlow(t)
	t.Parallel()
	c, responses := busyConn(t)
	time.Sleep(50 * time.Millisecond) // so that the server waits for the poller
	raw, _ := c.SyscallConn()
	raw.Control(func(fd uintptr) { unix.SetsockoptInt(int(fd), unix.SOL_TCP, unix.TCP_CORK, 1) })
	io.WriteString(c, check)
	c.CloseWrite()
	wantResponse(t, responses)
	if _, err := responses.ReadByte(); err != io.EOF {
		t.Errorf("got %v, want the end of the connection", err)
	}
}

func TestAConnectionOutlivesTheRecheck(t *testing.T) {
	seeds.SkipSlow(t)
	t.Parallel()
	c, responses := busyConn(t)
	time.Sleep(recheckAfter + 500*time.Millisecond)
	io.WriteString(c, check)
	wantResponse(t, responses)
}

func TestAHandlerLearnsWhetherItsConnectionIsOpen(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	isOpen := make(chan bool)
	l := Listen(Config{
		Listener: inner, Paths: []string{"/"}, State: func(net.Conn, http.ConnState) {}, Timeout: time.Minute, Idle: time.Minute,
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			isOpen <- w.(*answer).IsOpen()
			for until := time.Now().Add(10 * time.Second); w.(*answer).IsOpen() && time.Now().Before(until); {
				time.Sleep(time.Millisecond)
			}
			isOpen <- w.(*answer).IsOpen()
		}),
	})
	defer l.Close()
	c, err := net.Dial("tcp", inner.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	io.WriteString(c, take)
	if !<-isOpen {
		t.Error("an open connection is not known to be open")
	}
	c.Close()
	if <-isOpen {
		t.Error("a closed connection is reported as open")
	}
}

func TestBusyConnectionsWriteInARow(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) { // no time passes during a yield, so none is long
		var (
			mu     sync.Mutex
			events []string
			all    sync.WaitGroup
		)
		note := func(event string) {
			mu.Lock()
			defer mu.Unlock()
			events = append(events, event)
		}
		for range 32 {
			all.Go(func() {
				var s socket
				for range 8 {
					note("compute")
					s.gather()
					note("write")
					time.Sleep(time.Millisecond) // until the next request, which arrives on all connections at once
				}
			})
		}
		all.Wait()
		if runs := len(slices.Compact(slices.Clone(events))); runs > len(events)/2 {
			t.Errorf("%d events form %d runs; want long runs of writes", len(events), runs)
		}
	})
}

func TestALoneConnectionSeldomYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s socket
		const writes = 1000
		before := turns.Load()
		for range writes {
			s.gather()
		}
		if yields := turns.Load() - before - writes; yields > writes/10 {
			t.Errorf("%d yields in %d writes", yields, writes)
		}
	})
}
