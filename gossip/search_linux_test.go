package gossip_test

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
)

// On Debian, a machine's own name resolves to 127.0.1.1, which the node does not advertise.
func TestAnotherAddressOfThisNodeIsNoMissingSeed(t *testing.T) {
	seeds.SkipSlow(t)
	addr := process.FreeAddr(t)
	_, port, _ := net.SplitHostPort(addr)
	g, err := gossip.New(gossip.Config{Protocol: settings("a", 1), Bind: "0.0.0.0:" + port, Advertise: addr, Seeds: []string{"127.0.1.1:" + port},
		FoundAfter: time.Millisecond, Logger: slog.New(slog.DiscardHandler), Keys: [][]byte{[]byte("0123456789abcdef")}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- g.Run(ctx) }()
	defer func() { cancel(); <-done }()
	for deadline := time.Now().Add(30 * time.Second); g.Searching() != ""; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal(g.Searching())
		}
	}
}
