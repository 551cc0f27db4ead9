package durable

import (
	"context"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/gossip"
)

func TestAWriteThatAPeerHasConfirmedDoesNotWaitForAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, j := openCommitter(t, t.TempDir())
		repaired := make(chan struct{})
		defer close(repaired)
		j.syncFile = func(*os.File) error { <-repaired; return nil }
		c.cfg.Refill.Lease = time.Second
		c.cfg.View = func() *gossip.View { return &gossip.View{Members: []gossip.Member{{Node: "peer"}}} }
		c.cfg.Send = func(context.Context, gossip.Member, []byte) error { return nil }
		began := time.Now()
		if got, err := c.Commit(t.Context(), []Batch{{Data: []byte("a")}}); err != nil || got != (Receipt{Nodes: 2}) || time.Since(began) >= syncHungAfter {
			t.Errorf("%+v, %v after %v", got, err, time.Since(began))
		}
	})
}
