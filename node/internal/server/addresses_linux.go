package server

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"
)

// serveAddresses offers the content of addresses.json on an abstract Unix socket, which needs no
// writable disk. Package ctl derives the same name from the data directory.
func serveAddresses(dir string, content []byte) (stop func(), err error) {
	var id syscall.Stat_t
	if err := syscall.Stat(dir, &id); err != nil {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: fmt.Sprintf("@openclaw-edge/%d/%d", id.Dev, id.Ino)})
	if err != nil {
		return nil, err
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil { // the process is out of file descriptors
				time.Sleep(100 * time.Millisecond)
				continue
			}
			_, _ = conn.Write(content) // it fits into the socket's buffer, and the command reports a failure
			_ = conn.Close()
		}
	})
	return func() {
		_ = l.Close()
		serving.Wait()
	}, nil
}
