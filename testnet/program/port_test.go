package program

import (
	"net"
	"os/exec"
	"strconv"
	"sync"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// A program that is given a port can listen on it at once, while children are started.
func TestAFreePortIsFreeAtOnce(t *testing.T) {
	tier.Tool(t, "true")
	stop := make(chan struct{})
	var starting sync.WaitGroup
	for range 3 {
		starting.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					exec.Command("true").Run()
				}
			}
		})
	}
	defer starting.Wait()
	defer close(stop)
	for range 2000 {
		port, err := FreePort()
		if err != nil {
			t.Fatal(err)
		}
		addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		p, err := net.ListenPacket("udp", addr)
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		p.Close()
	}
}
