package reservations

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest/inside"
)

// wantSettlement settles as the front ends do, and checks the HTTP status that results.
func wantSettlement(m *harness.Machine, id string, want int) {
	m.T.Helper()
	args, _ := decision.Pairs([]string{"used=7"})
	parts, err := m.Node.Decisions.Settle(id, args)
	got := http.StatusOK
	var refusal *api.Refusal
	switch {
	case errors.As(err, &refusal):
		got = refusal.Status
	case err != nil:
		m.T.Fatal(err)
	case !parts[0].Known:
		got = http.StatusAccepted
	}
	if got != want {
		m.T.Errorf("%s: status %d, want %d", m.Config.Node, got, want)
	}
}

// lostID returns the id of a reservation that no member has.
func lostID(m *harness.Machine) string {
	c := m.Config
	c.Join = nil
	other, err := inside.New(c)
	if err != nil {
		m.T.Fatal(err)
	}
	r, err := other.Reserve("hourly", "alice", 1, time.Minute)
	if err != nil {
		m.T.Fatal(err)
	}
	return r.ID
}

func unmatched(m *harness.Machine) float64 {
	return testutil.ToFloat64(m.Node.Dropped().WithLabelValues("settlement", "unmatched"))
}

// The settlement for a concurrency limit has no amount.
func TestLostReservationIsRejectedWithoutAnAmount(t *testing.T) {
	harness.WithoutSnapshots(t, 1, func(*config.Config) {}, func(t *testing.T, ms []*harness.Machine) {
		_, err := ms[0].Node.Decisions.Settle(lostID(ms[0]), nil)
		if refusal, ok := errors.AsType[*api.Refusal](err); !ok || refusal.Status != http.StatusGone {
			t.Errorf("got %v, want status 410", err)
		}
	})
}

func TestSettlementOfLostReservationIsRejected(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, nodes := range []int{1, 3} {
		harness.WithoutSnapshots(t, nodes, func(*config.Config) {}, func(t *testing.T, ms []*harness.Machine) {
			id := lostID(ms[0])
			for _, m := range ms {
				wantSettlement(m, id, http.StatusGone)
			}
			time.Sleep(10 * time.Minute)
			if unmatched(ms[0]) != 0 {
				t.Error("a rejected settlement has left a placeholder")
			}
		})
	}
}

func TestSettlementIsAcceptedWhileReservationIsOnItsWay(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.WithoutSnapshots(t, 3, func(*config.Config) {}, func(t *testing.T, ms []*harness.Machine) {
		synctest.Wait() // until this instant's round of gossip is over
		r, err := ms[0].Reserve("hourly", "alice", 1, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		wantSettlement(ms[1], r.ID, http.StatusAccepted)
		time.Sleep(time.Second)
		wantSettlement(ms[1], r.ID, http.StatusOK)
		time.Sleep(10 * time.Minute)
		if unmatched(ms[1]) != 0 {
			t.Error("a matched settlement is counted as dropped")
		}
	})
}

func TestUnconfirmedSettlementIsAcceptedAndCountedWhenItExpires(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.WithoutSnapshots(t, 3, func(*config.Config) {}, func(t *testing.T, ms []*harness.Machine) {
		id := lostID(ms[0])
		harness.Partition(ms[0].Net, true, ms[2], ms[0], ms[1])
		wantSettlement(ms[0], id, http.StatusAccepted)
		ms[0].Net.HealAll()
		wantSettlement(ms[2], id, http.StatusAccepted) // a retry
		time.Sleep(10 * time.Minute)
		if unmatched(ms[0]) != 1 {
			t.Errorf("%v unmatched settlements are counted, want 1", unmatched(ms[0]))
		}
	})
}
