package gossip

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"
)

func TestPacketsAreSentInEachAddressFamily(t *testing.T) {
	for _, c := range []struct{ from, to string }{{"127.0.0.1", "127.0.0.1"}, {"0.0.0.0", "127.0.0.1"}, {"::", "::1"}, {"::1", "::1"}} {
		t.Run(c.from+" to "+c.to, func(t *testing.T) {
			open := func(ip string) *net.UDPConn {
				conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(ip)})
				if err != nil && netip.MustParseAddr(ip).Is6() {
					return nil
				} else if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = conn.Close() })
				return conn
			}
			sender, receiver := open(c.from), open(c.to)
			if sender == nil || receiver == nil {
				return // this machine has no IPv6
			}
			to, got := receiver.LocalAddr().(*net.UDPAddr).AddrPort(), make([]byte, 16)
			if err := errors.Join(sendTo(sender, []byte("hello"), to), receiver.SetDeadline(time.Now().Add(time.Minute))); err != nil {
				t.Fatal(err)
			}
			if n, err := receiver.Read(got); err != nil || string(got[:n]) != "hello" {
				t.Errorf("received %q, %v", got[:n], err)
			}
			var failure *net.OpError
			if err := sendTo(sender, make([]byte, 1<<17), to); !errors.As(err, &failure) || failure.Op != "write" {
				t.Errorf("an oversized packet: %v", err)
			}
		})
	}
}
