package node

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
)

// wantSettlement settles as the front ends do, and checks the HTTP status that results.
func (m *life) wantSettlement(id string, want int) {
	m.t.Helper()
	args, _ := decision.Pairs([]string{"used=7"})
	parts, err := m.decisions.Settle(id, args)
	got := http.StatusOK
	var refusal *api.Refusal
	switch {
	case errors.As(err, &refusal):
		got = refusal.Status
	case err != nil:
		m.t.Fatal(err)
	case !parts[0].Known:
		got = http.StatusAccepted
	}
	if got != want {
		m.t.Errorf("%s: status %d, want %d", m.cfg.Node, got, want)
	}
}

// lostID returns the id of a reservation that no member has.
func (m *life) lostID() string {
	other, err := New(m.cfg)
	if err != nil {
		m.t.Fatal(err)
	}
	r, err := other.Reserve("hourly", "alice", 1, time.Minute)
	if err != nil {
		m.t.Fatal(err)
	}
	return r.ID
}

func (m *life) unmatched() float64 {
	return testutil.ToFloat64(m.dropped.WithLabelValues("settlement", "unmatched"))
}

// The settlement for a concurrency limit has no amount.
func TestLostReservationIsRejectedWithoutAnAmount(t *testing.T) {
	withLives(t, 1, func(*config.Config) {}, func(t *testing.T, ms []*life) {
		_, err := ms[0].decisions.Settle(ms[0].lostID(), nil)
		if refusal, ok := errors.AsType[*api.Refusal](err); !ok || refusal.Status != http.StatusGone {
			t.Errorf("got %v, want status 410", err)
		}
	})
}

func TestSettlementOfLostReservationIsRejected(t *testing.T) {
	skipIfShort(t)
	for _, nodes := range []int{1, 3} {
		withLives(t, nodes, func(*config.Config) {}, func(t *testing.T, ms []*life) {
			id := ms[0].lostID()
			for _, m := range ms {
				m.wantSettlement(id, http.StatusGone)
			}
			if time.Sleep(10 * time.Minute); ms[0].unmatched() != 0 {
				t.Error("a rejected settlement has left a placeholder")
			}
		})
	}
}

func TestSettlementIsAcceptedWhileReservationIsOnItsWay(t *testing.T) {
	skipIfShort(t)
	withLives(t, 3, func(*config.Config) {}, func(t *testing.T, ms []*life) {
		synctest.Wait() // until this instant's round of gossip is over
		r, err := ms[0].Reserve("hourly", "alice", 1, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		ms[1].wantSettlement(r.ID, http.StatusAccepted)
		time.Sleep(time.Second)
		ms[1].wantSettlement(r.ID, http.StatusOK)
		if time.Sleep(10 * time.Minute); ms[1].unmatched() != 0 {
			t.Error("a matched settlement is counted as dropped")
		}
	})
}

func TestUnconfirmedSettlementIsAcceptedAndCountedWhenItExpires(t *testing.T) {
	skipIfShort(t)
	withLives(t, 3, func(*config.Config) {}, func(t *testing.T, ms []*life) {
		id := ms[0].lostID()
		part(ms[0].net, true, ms[2], ms[0], ms[1])
		ms[0].wantSettlement(id, http.StatusAccepted)
		ms[0].net.HealAll()
		ms[2].wantSettlement(id, http.StatusAccepted) // a retry
		if time.Sleep(10 * time.Minute); ms[0].unmatched() != 1 {
			t.Errorf("%v unmatched settlements are counted, want 1", ms[0].unmatched())
		}
	})
}
