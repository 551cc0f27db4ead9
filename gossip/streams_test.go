package gossip_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/gossip"
)

// stranger opens a stream to n from another address, and writes text.
func (c *cluster) stranger(from string, n *node, text string) net.Conn {
	c.t.Helper()
	tr, err := c.net.Listen(from)
	if err != nil {
		c.t.Fatal(err)
	}
	s, err := tr.DialTimeout(n.addr, time.Second)
	if err != nil {
		c.t.Fatal(err)
	}
	s.SetDeadline(time.Now().Add(time.Second))
	io.WriteString(s, text)
	synctest.Wait() // it is accepted
	return s
}

const streamLabel = "\xf4\x04test"

// A few bytes announce 20 MB, which memberlist would allocate at once.
func TestAnnouncedBytesTakeNoMemory(t *testing.T) {
	for name, text := range map[string]string{
		"a message":    "\x08\x81\xaaUserMsgLen\xd2\x01\x40\x00\x00",
		"a roster":     "\x06\x83\xa4Join\xc3\xa5Nodes\x00\xacUserStateLen\xd2\x01\x40\x00\x00",
		"many nodes":   "\x06\x83\xa4Join\xc3\xa5Nodes\xd2\x00\x0f\xff\xff\xacUserStateLen\x00",
		"said twice":   "\x08\x82\xaaUserMsgLen\x01\xaaUserMsgLen\xd2\x01\x40\x00\x00",
		"said at ease": "\x08\x81\xaaUserMsgLen\xcf\x00\x00\x00\x00\x01\x40\x00\x00",
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				for i := range 20 {
					defer c.stranger(fmt.Sprintf("10.9.9.9:%d", i+1), ns[0], streamLabel+text).Close()
				}
				time.Sleep(time.Second)
				runtime.ReadMemStats(&after)
				if took := (after.TotalAlloc - before.TotalAlloc) >> 20; took > 20 {
					t.Errorf("%d bytes took %d MB", 20*len(text), took)
				}
				if d := ns[0].Stats().FramesDropped; d["streams"]+d["garbage"] != 20 {
					t.Errorf("not counted: %v", d)
				}
			})
		})
	}
}

// memberlist reads an encrypted stream to its end before it tries the keys. So what was read is limited.
func TestEncryptedBytesAreBounded(t *testing.T) {
	story(t, 2, 1, func(t *testing.T, c *cluster, ns []*node) {
		n := ns[0]
		whole := 0
		for i := range 3 {
			s := c.stranger(fmt.Sprintf("10.9.9.9:%d", i+1), n, streamLabel+"\x0a\x01\x20\x00\x00") // 18 MB
			defer s.Close()
			if _, err := s.Write(make([]byte, 10<<20)); err == nil {
				whole++
			}
		}
		if whole != 1 {
			t.Errorf("%d times 10 MB were read of one address", whole)
		}
		if d := n.Stats().FramesDropped; d["streams"] == 0 {
			t.Errorf("not counted: %v", d)
		}
	}, func(cfg *gossip.Config) { cfg.Keys = [][]byte{[]byte("0123456789abcdef")} })
}

func TestStreamsAreBounded(t *testing.T) {
	story(t, 3, 2, func(t *testing.T, c *cluster, ns []*node) {
		for _, it := range []struct{ hosts, each, want int }{{1, 100, 32}, {20, 30, 512}} {
			var all []net.Conn
			for h := range it.hosts {
				for i := range it.each {
					all = append(all, c.stranger(fmt.Sprintf("10.%d.%d.9:%d", it.hosts, h, i+1), ns[0], ""))
				}
			}
			still := 0
			for _, s := range all {
				s.SetReadDeadline(time.Now().Add(time.Millisecond))
				if _, err := s.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
					still++
				}
			}
			if d := ns[0].Stats().FramesDropped["streams"]; still != it.want || d == 0 {
				t.Errorf("%d streams from %d addresses, want %d; %d dropped", still, it.hosts, it.want, d)
			}
			late := c.start(address(len(c.nodes)), c.config(len(c.nodes)))
			c.until(time.Second, "a new member joins meanwhile", func() bool { return late.View().Phase == gossip.Synced })
			for _, s := range all {
				s.Close()
			}
			time.Sleep(time.Second)
		}
	})
}

// A stranger announces itself as alive. Nodes then contact it, and get an answer that announces 140 MB.
func TestAStrangersAnswerTakesNoMemory(t *testing.T) {
	for name, answer := range map[string]string{
		"many nodes": "\x06\x83\xa4Join\xc3\xa5Nodes\xd2\x00\x0f\xff\xff\xacUserStateLen\x00",
		"a roster":   "\x06\x83\xa4Join\xc3\xa5Nodes\x00\xacUserStateLen\xd2\x01\x3f\xff\xff",
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 8, 2, func(t *testing.T, c *cluster, ns []*node) {
				from, err := c.net.Listen("10.9.9.9:7946")
				if err != nil {
					t.Fatal(err)
				}
				alive, err := msgpack.Marshal(map[string]any{"Incarnation": 1, "Node": "z", "Addr": []byte{10, 9, 9, 9}, "Port": 7946, "Vsn": []byte{1, 5, 2, 0, 0, 0}})
				if err != nil {
					t.Fatal(err)
				}
				calls, over := 0, make(chan struct{})
				go func() {
					for {
						select {
						case s := <-from.StreamCh():
							calls++
							go func(s net.Conn) {
								defer s.Close()
								io.WriteString(s, answer)
								time.Sleep(time.Second)
							}(s)
						case <-from.PacketCh():
						case <-over:
							return
						}
					}
				}()
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				if _, err := from.WriteTo(slices.Concat([]byte("\xf4\x04test\x04"), alive), ns[0].addr); err != nil {
					t.Fatal(err)
				}
				time.Sleep(8 * time.Second)
				runtime.ReadMemStats(&after)
				close(over)
				from.Shutdown()
				took := (after.TotalAlloc - before.TotalAlloc) >> 20
				t.Logf("%d calls, %d MB", calls, took)
				if calls == 0 || took > 20+uint64(calls) {
					t.Errorf("%d calls took %d MB", calls, took)
				}
			})
		})
	}
}

// A node that stops may close a stream that it has just opened.
func TestAnEmptyStreamIsNotCountedAsAnotherCluster(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
		c.stranger("10.9.9.9:1", ns[0], "").Close()
		time.Sleep(time.Second)
		for why, n := range ns[0].Stats().FramesDropped {
			if n > 0 {
				t.Errorf("%d frames dropped: %s", n, why)
			}
		}
	})
}
