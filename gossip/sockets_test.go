package gossip

import (
	"bytes"
	"io"
	"log"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/gossip/protocol"
)

// memberlist queues packets while later ones are read, and replies to the address that they came from.
func TestPacketsKeepTheirBytesAndSender(t *testing.T) {
	for _, bind := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(bind, func(t *testing.T) {
			probe, err := net.ListenPacket("udp", bind)
			if err != nil {
				return // the machine has no IPv6
			}
			if err := probe.Close(); err != nil {
				t.Fatal(err)
			}
			from, to := openSockets(t, bind), openSockets(t, bind)
			sent := [][]byte{bytes.Repeat([]byte{1}, 1400), {2}}
			var got []*memberlist.Packet
			for _, b := range sent {
				if _, err := from.WriteTo(b, to.addr().String()); err != nil {
					t.Fatal(err)
				}
				select {
				case p := <-to.PacketCh():
					got = append(got, p)
				case <-time.After(time.Minute):
					t.Fatal("no packet arrived")
				}
			}
			for i, p := range got {
				if !bytes.Equal(p.Buf, sent[i]) || p.From.String() != from.addr().String() {
					t.Errorf("packet %d from %s: %d bytes, %.4x, from %s", i, from.addr(), len(p.Buf), p.Buf, p.From)
				}
			}
		})
	}
}

// openSockets returns sockets whose channels are emptied during the shutdown.
func openSockets(t *testing.T, bind string) *sockets {
	s, err := new(Gossip).listen(t.Context(), bind, log.New(io.Discard, "", 0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := newTransport(s, func(...protocol.Drop) {}).Shutdown(); err != nil {
			t.Error(err)
		}
	})
	return s
}
