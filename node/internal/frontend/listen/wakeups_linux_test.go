package listen

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

func polledPair(t *testing.T) (server *readPolled, client *net.UnixConn) {
	t.Chdir(t.TempDir())
	addr := &net.UnixAddr{Name: "socket"}
	l, err := net.ListenUnix("unix", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if client, err = net.DialUnix("unix", nil, addr); err != nil {
		t.Fatal(err)
	}
	c, err := l.AcceptUnix()
	if err != nil {
		t.Fatal(err)
	}
	server = withFewerWakeups(c).(*readPolled)
	t.Cleanup(func() { client.Close(); server.Close() })
	return server, client
}

func TestPolledSocketCarriesMoreThanItsBuffers(t *testing.T) {
	server, client := polledPair(t)
	sent := bytes.Repeat([]byte("0123456"), 1<<19)
	go func() { client.Write(sent); client.CloseWrite() }()
	go func() { io.Copy(server, server); server.CloseWrite() }()
	if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("got %d of %d bytes, %v", len(got), len(sent), err)
	}
}

func TestPolledSocketHasDeadlines(t *testing.T) {
	server, _ := polledPair(t)
	server.SetDeadline(time.Now().Add(10 * time.Millisecond))
	for _, call := range []func([]byte) (int, error){server.Read, server.Write} {
		if _, err := call(make([]byte, 8<<20)); !errors.Is(err, os.ErrDeadlineExceeded) || !os.IsTimeout(err) {
			t.Errorf("got %v, want a timeout", err)
		}
	}
}

// The HTTP fast path writes from within its RawConn.Read callback, and Close waits for that
// callback. So Close has to unblock the write first.
func TestClosingAPolledSocketEndsABlockedWrite(t *testing.T) {
	server, client := polledPair(t)
	failed := make(chan error, 1)
	go rawSocket{server}.Read(func(uintptr) bool {
		_, err := server.Write(make([]byte, 8<<20))
		failed <- err
		return true
	})
	client.Read(make([]byte, 1))
	if err := server.Close(); err != nil || <-failed == nil || server.Close() == nil {
		t.Errorf("Close returned %v; the write and a second Close must fail", err)
	}
}
