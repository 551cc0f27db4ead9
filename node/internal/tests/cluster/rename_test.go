package cluster_test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestARenamedNodeWithoutAGossipPortSucceedsItself(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		cfg := fixture.WithFile(t, harness.NewMachine(t, net, 0, nodetest.Disk(t)).Config, harness.AccountsFile(1, evictingYAML))
		for i, name := range []string{"a", "b", "c", "a"} {
			cfg.Node, cfg.Gossip = name, ""
			cfg.WallAhead += 40 * 24 * time.Hour // the only node keeps its data, however long it was down
			n, err := inside.New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			ctx, stop := context.WithCancel(t.Context())
			done := make(chan error)
			go func() { done <- n.Run(ctx) }()
			time.Sleep(3 * time.Second)
			if d, err := n.Take("offer", "ann", 1); err != nil || d.Undecided || d.Allowed != (i == 0) || !n.Cluster().Ready {
				t.Errorf("run %d is %s: allowed: %v, undecided: %v, %v", i, n.Cluster().State, d.Allowed, d.Undecided, err)
			}
			time.Sleep(500 * time.Millisecond)
			atCrash := nodetest.Disk(t)
			if err := os.CopyFS(atCrash, os.DirFS(cfg.DataDir)); err != nil {
				t.Error(err)
			}
			cfg.DataDir = atCrash
			stop()
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	})
}
