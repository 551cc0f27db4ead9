package gossip

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// An unfinished datagram stands in for the packets that wait for ARP.
// TestKubernetesScalesByTheManual has real dead hosts.
func TestSilentPeersGetOnlyHalfOfTheSendBuffer(t *testing.T) {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetWriteBuffer(32 << 10); err != nil { // Linux doubles it
		t.Fatal(err)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	self := &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: conn.LocalAddr().(*net.UDPAddr).Port}
	for _, want := range []bool{false, true} {
		_ = raw.Control(func(fd uintptr) { err = unix.Sendto(int(fd), make([]byte, 20<<10), unix.MSG_MORE, self) })
		if got := isHalfFull(conn); err != nil || got != want {
			t.Fatalf("half full = %v, want %v (%v)", got, want, err)
		}
	}
	r := runner{g: new(Gossip), sockets: &sockets{udp: conn}} // it has no memberlist to send with
	r.g.counts.init()
	if err := r.sendCall(Member{}, nil, false); err != nil || r.g.Stats().FramesDropped[string(dropSend)] != 1 {
		t.Errorf("a call to a silent member was not dropped: %v", err)
	}
}
