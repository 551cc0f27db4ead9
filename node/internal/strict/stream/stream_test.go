package stream

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/testnet/memnet"
)

var oldKey, newKey = bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 16)

// noState is a gossip.State without items.
type noState struct{ gossip.State }

func (noState) Drain(ids []uint32) []uint32                           { return ids }
func (noState) Pack(dst []byte, _ []uint32, _, _ int) ([]byte, int)   { return dst, 0 }
func (noState) Unpack(_ []byte, ids []uint32) ([]uint32, error)       { return ids, nil }
func (noState) Scan(_ uint64, ids []uint32, _ int) ([]uint32, uint64) { return ids, 0 }
func (noState) Beyond(int) bool                                       { return false }
func (noState) Header(dst []byte, _ string) []byte                    { return dst }
func (noState) Heard(string, []byte) error                            { return nil }
func (noState) AuditPoint(dst []byte) []byte                          { return dst }
func (noState) Audit([]byte, []uint64, int) error                     { return nil }

type peer struct {
	*Transport
	gossip *gossip.Gossip
	inbox  chan []byte
}

func address(writer uint64) string { return fmt.Sprintf("10.0.0.%d:7946", writer) }

// start runs a cluster member. It uses oldKey as its gossip key, unless encryption is empty.
func start(t *testing.T, network *memnet.Network, writer uint64, encryption gossip.Encryption) peer {
	cfg := gossip.Config{Encryption: encryption, Logger: slog.New(slog.DiscardHandler)}
	cfg.Protocol = gossip.Protocol{Cluster: "test", Node: fmt.Sprint("n", writer), Writer: writer, State: noState{},
		RoundRegion: 100 * time.Millisecond, Region: "here", Lease: 3 * time.Second, RoundWAN: 100 * time.Millisecond}
	cfg.Transport, _ = network.Listen(address(writer))
	if writer > 1 {
		cfg.Seeds = []string{address(1)}
	}
	if encryption != "" {
		cfg.Keys = [][]byte{oldKey}
	}
	g, err := gossip.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	p := peer{gossip: g, inbox: make(chan []byte, 2*maxQueued)}
	p.Transport = New(Config{Gossip: g, Log: cfg.Logger, Receive: func(_ uint64, msg []byte) { p.inbox <- msg }})
	var wg sync.WaitGroup
	wg.Go(func() { g.Run(t.Context()) })
	wg.Go(func() { p.Run(t.Context()) })
	t.Cleanup(func() {
		wg.Wait()
		time.Sleep(time.Minute) // for memberlist's last probe
	})
	time.Sleep(3 * time.Second)
	return p
}

// withPair runs f in virtual time, with two members whose writer IDs are 1 and 2.
func withPair(t *testing.T, first, second gossip.Encryption, f func(t *testing.T, network *memnet.Network, a, b peer)) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		network.Default(memnet.Link{Delay: 40 * time.Millisecond})
		f(t, network, start(t, network, 1, first), start(t, network, 2, second))
	})
}

// count sends n numbers, one every 10 ms.
func (p peer) count(to uint64, first, n int) {
	for i := range n {
		p.Send(to, []byte(strconv.Itoa(first+i)))
		time.Sleep(10 * time.Millisecond)
	}
}

// received returns the numbers that have arrived, which must ascend.
func (p peer) received(t *testing.T) (numbers []int) {
	t.Helper()
	time.Sleep(3 * time.Second)
	for last := -1; len(p.inbox) > 0; {
		n, _ := strconv.Atoi(string(<-p.inbox))
		if n <= last {
			t.Fatalf("%d arrived after %d", n, last)
		}
		numbers, last = append(numbers, n), n
	}
	return numbers
}

func (p peer) expect(t *testing.T, want int) {
	t.Helper()
	if got := len(p.received(t)); got != want {
		t.Fatalf("%d messages arrived, want %d", got, want)
	}
}

func TestEveryStepOfEnablingEncryptionDelivers(t *testing.T) {
	steps := []gossip.Encryption{"", "", gossip.Accept, gossip.Send, gossip.Require, gossip.Require}
	for i := range len(steps) - 1 {
		withPair(t, steps[i], steps[i+1], func(t *testing.T, _ *memnet.Network, a, b peer) {
			a.count(2, 0, 100)
			b.count(1, 0, 100)
			a.expect(t, 100)
			b.expect(t, 100)
		})
	}
}

func TestLossyLinkLosesNothing(t *testing.T) {
	withPair(t, gossip.Require, gossip.Require, func(t *testing.T, network *memnet.Network, a, b peer) {
		network.Default(memnet.Link{Delay: 80 * time.Millisecond, Jitter: 40 * time.Millisecond, Loss: 0.05, SlowStart: true})
		a.count(2, 0, 2000)
		b.expect(t, 2000)
		a.Send(2, make([]byte, MaxMessage))
		time.Sleep(time.Minute)
		b.expect(t, 1)
	})
}

func TestReconnectsAfterCut(t *testing.T) {
	for _, cut := range [][2]uint64{{1, 2}, {2, 1}} {
		withPair(t, "", "", func(t *testing.T, network *memnet.Network, a, b peer) {
			a.count(2, 0, 100)
			network.CutOneWay(address(cut[0]), address(cut[1]))
			a.count(2, 100, 600)
			if a.Connected(2) {
				t.Error("connected across a cut")
			}
			network.HealAll()
			a.count(2, 700, 200)
			if !a.Connected(2) || !slices.Contains(b.received(t), 899) {
				t.Error("not connected after the heal")
			}
		})
	}
}

func TestKeyRotationLosesNothing(t *testing.T) {
	withPair(t, gossip.Require, gossip.Require, func(t *testing.T, _ *memnet.Network, a, b peer) {
		for _, keys := range [][][]byte{{oldKey, newKey}, {newKey, oldKey}, {newKey}} {
			for _, p := range []peer{b, a} {
				p.gossip.SetKeys(keys)
				a.count(2, 0, 100)
				b.expect(t, 100)
			}
		}
	})
}

func TestRevokedPeerIsDisconnected(t *testing.T) {
	for _, revoke := range []func(*gossip.Gossip) error{
		func(g *gossip.Gossip) error { return g.SetKeys([][]byte{newKey}) },
		func(g *gossip.Gossip) error { return g.Forget("n1") },
	} {
		withPair(t, gossip.Require, gossip.Require, func(t *testing.T, _ *memnet.Network, a, b peer) {
			a.count(2, 0, 100)
			revoke(b.gossip)
			b.expect(t, 100)
			a.count(2, 0, 100)
			b.expect(t, 0)
		})
	}
}

func TestRefusedConnectionsBackOff(t *testing.T) {
	withPair(t, "", "", func(t *testing.T, _ *memnet.Network, a, b peer) {
		b.gossip.AcceptStreams(func(net.Conn) bool { return false })
		a.count(2, 0, 6000)
		if dials := a.dials.Load(); dials > 50 {
			t.Errorf("%d connections in a minute", dials)
		}
	})
}

func TestIdleConnectionClosesAndReopens(t *testing.T) {
	withPair(t, "", "", func(t *testing.T, _ *memnet.Network, a, b peer) {
		a.Send(2, nil)
		time.Sleep(idleTimeout / 2)
		if !a.Connected(2) {
			t.Error("keepalives did not keep the connection")
		}
		time.Sleep(idleTimeout)
		if a.Connected(2) {
			t.Error("still connected")
		}
		a.count(2, 0, 1)
		b.expect(t, 1)
	})
}

func TestQueueIsBounded(t *testing.T) {
	for size, fits := range map[int]int{1: maxQueued, MaxMessage: 4, MaxMessage + 1: 0} {
		transport, msg := New(Config{}), make([]byte, size)
		for range fits + 1 {
			transport.Send(2, msg)
		}
		if got := transport.Dropped(); got != 1 {
			t.Errorf("dropped %d messages of %d bytes, want 1", got, size)
		}
	}
}

func TestHandshakeIsChecked(t *testing.T) {
	withPair(t, gossip.Require, gossip.Require, func(t *testing.T, _ *memnet.Network, a, b peer) {
		for _, c := range []struct {
			name  string
			key   []byte
			hello hello
			want  int
		}{
			{"valid", oldKey, hello{1, 2, 5, "test"}, 1},
			{"older connection", oldKey, hello{1, 2, 4, "test"}, 0},
			{"plaintext", nil, hello{1, 2, 6, "test"}, 0},
			{"wrong certificate", newKey, hello{1, 2, 7, "test"}, 0},
			{"other cluster", oldKey, hello{1, 2, 8, "other"}, 0},
			{"other addressee", oldKey, hello{1, 3, 9, "test"}, 0},
			{"not a member", oldKey, hello{3, 2, 10, "test"}, 0},
		} {
			to, _ := a.member(2)
			raw, err := a.gossip.DialStream(context.Background(), to, time.Second)
			if err != nil {
				t.Fatal(err)
			}
			w, mode := bufio.NewWriter(raw), byte(modePlain)
			if c.key != nil {
				config, _ := tlsConfig("test", c.key)
				config.ServerName, config.VerifyConnection = serverName("test", oldKey), nil
				w, mode = bufio.NewWriter(tls.Client(raw, config)), modeTLS
			}
			raw.Write([]byte{mode})
			w.Write(c.hello.encode())
			writeFrame(w, []byte("1"))
			w.Flush()
			if got := len(b.received(t)); got != c.want {
				t.Errorf("%s: %d messages arrived, want %d", c.name, got, c.want)
			}
		}
	})
}

const golden = "0000000000000001" + "0000000000000002" + "0000000000000003" + "0163" + "000000026869"

func encode(h hello, msg []byte) []byte {
	buf := bytes.NewBuffer(h.encode())
	w := bufio.NewWriter(buf)
	writeFrame(w, msg)
	w.Flush()
	return buf.Bytes()
}

func TestGoldenBytes(t *testing.T) {
	if got := hex.EncodeToString(encode(hello{1, 2, 3, "c"}, []byte("hi"))); got != golden {
		t.Errorf("got %s, want %s", got, golden)
	}
	if got := serverName("c", oldKey); got != "c7f37b611a65991e128737455f49d65d.invalid" {
		t.Errorf("the key derivation has changed: %s", got)
	}
}

func FuzzDecode(f *testing.F) {
	seed, _ := hex.DecodeString(golden)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		r := bufio.NewReader(bytes.NewReader(b))
		h, err := readHello(r)
		if err != nil {
			return
		}
		msg, err := readFrame(r)
		if err == nil && !bytes.HasPrefix(b, encode(h, msg)) {
			t.Errorf("%x encodes differently", b)
		}
	})
}
