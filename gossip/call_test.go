package gossip_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/testnet/memnet"
)

const echo, fail gossip.Method = 1, 2

// answering returns an option that enables encryption and installs the test handlers. Calls of echo
// are counted in requests.
func answering(requests *atomic.Int32) func(*gossip.Config) {
	return func(cfg *gossip.Config) {
		cfg.Keys = [][]byte{bytes.Repeat([]byte{1}, 32)}
		cfg.Handlers = map[gossip.Method]gossip.Handler{
			echo: func(b []byte) ([]byte, error) { requests.Add(1); return b, nil },
			fail: func([]byte) ([]byte, error) { return nil, errors.New("disk full") },
		}
	}
}

func (n *node) call(to string, method gossip.Method, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 4*time.Second)
	defer cancel()
	return n.Call(ctx, n.member(to), method, request)
}

func TestCallsSurviveLostPackets(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
		c.net.Default(memnet.Link{Delay: time.Millisecond, Loss: 0.2, Duplicate: 0.2})
		for i := range 30 {
			request := bytes.Repeat([]byte{byte(i)}, i*30)
			if got, err := ns[0].call("b", echo, request); err != nil || !bytes.Equal(got, request) {
				t.Fatalf("request of %d bytes: response of %d, %v", len(request), len(got), err)
			}
		}
		c.net.Default(memnet.Link{})
		if got, err := ns[0].call("b", echo, make([]byte, gossip.MaxCall)); err != nil || len(got) != gossip.MaxCall {
			t.Errorf("largest request: response of %d bytes, %v", len(got), err)
		}
	}, answering(new(atomic.Int32)))
}

func TestFailedCallsSayWhy(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
		for method, want := range map[gossip.Method]string{fail: "disk full", 9: "unknown method"} {
			if _, err := ns[0].call("b", method, nil); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("method %d: %v, want %q", method, err, want)
			}
		}
		c.net.Cut(ns[0].addr, ns[1].addr)
		if _, err := ns[0].call("b", echo, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("across a partition: %v", err)
		}
	}, answering(new(atomic.Int32)))
}

func TestAMemberThatIsTooOldGetsAndMakesNoCalls(t *testing.T) {
	var requests atomic.Int32
	story(t, 1, 2, func(t *testing.T, _ *cluster, ns []*node) {
		ns[0].Announce(ns[0].member("b"), gossip.MinVersion-1)
		time.Sleep(time.Second)
		_, to := ns[0].call("b", echo, nil)
		_, from := ns[1].call("a", echo, nil)
		if to == nil || from == nil || requests.Load() != 0 {
			t.Errorf("%d requests arrived, errors %v and %v", requests.Load(), to, from)
		}
	}, answering(&requests))
}

func TestAMemberOfUnknownVersionGetsCalls(t *testing.T) {
	var requests atomic.Int32
	story(t, 1, 3, func(t *testing.T, _ *cluster, ns []*node) {
		time.Sleep(time.Second)
		ns[0].Unlearn(ns[0].member("b"))
		if _, err := ns[0].call("b", echo, nil); err != nil {
			t.Error(err)
		}
	}, answering(&requests))
}
