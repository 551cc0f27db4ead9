package persistence

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/memnet"
)

const lastIdle = 2 * time.Minute // how long a stopping node waits for a snapshot that makes no progress

// heavyStore delays each Put, and ignores the caller's context meanwhile, as a slow disk does.
type heavyStore struct {
	persist.Store
	each time.Duration
}

func (s *heavyStore) Put(_ context.Context, values []persist.Value) error {
	time.Sleep(s.each)
	return s.Store.Put(context.Background(), values)
}

// The node must also ask systemd for more time, or systemd would kill it after TimeoutStopSec.
func TestASlowStopStoresEverythingAndSaysHowFarItIs(t *testing.T) {
	socket, extended := fixture.NotifySocket(t), make(chan int)
	go func() {
		times := 0
		for b := make([]byte, 1024); ; {
			n, err := socket.Read(b)
			if strings.HasPrefix(string(b[:n]), "EXTEND_TIMEOUT_USEC=30000000\n") {
				times++
			}
			if err != nil || string(b[:n]) == "END=1" {
				extended <- times
				return
			}
		}
	}()
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		m := harness.NewMachine(t, net, 0, nodetest.Disk(t))
		m.Config.Persist.SnapshotEvery = time.Hour
		m.Config.Stores = &config.Stores{Primary: &heavyStore{fixture.NewSharedStore(t), 50 * time.Second}}
		m.Start()
		for i := range 200 {
			m.MustTake("hourly", fmt.Sprint("key-", i), 500)
		}
		m.Stop()
		if !strings.Contains(m.Log.String(), "writing the final snapshot: 0 of 60 segments are on disk") {
			t.Errorf("the log:\n%s", m.Log)
		}
		m.Start()
		for i := range 200 {
			m.ExpectLevel("after the stop", "hourly", fmt.Sprint("key-", i), 503, 3)
		}
		m.Stop()
	})
	daemon.SdNotify(false, "END=1")
	if times := <-extended; times < 10 { // the stop takes 50 s, and the node asks every three seconds
		t.Errorf("systemd was asked for more time %d times", times)
	}
}

func TestADiskThatHangsDoesNotHoldUpAStopForEver(t *testing.T) {
	for _, before := range []time.Duration{0, 20 * time.Second} { // with 20 s, a snapshot already hangs when the stop begins
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			m := harness.NewMachine(t, net, 0, nodetest.Disk(t))
			m.Config.Stores = &config.Stores{Primary: &heavyStore{fixture.NewSharedStore(t), 5 * time.Minute}}
			m.Start()
			m.MustTake("hourly", "alice", 500)
			time.Sleep(before)
			began := time.Now()
			err := m.End()
			if err == nil || !strings.Contains(err.Error(), "no progress for 2m0s") {
				t.Errorf("Run returned %v", err)
			}
			if took := time.Since(began); took > lastIdle+10*time.Second {
				t.Errorf("the stop took %v", took)
			}
		})
	}
}
