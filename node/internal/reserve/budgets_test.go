package reserve

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/internal/limiter"
)

func TestFullTableAcceptsSettlements(t *testing.T) {
	n, peer := reserver(t), reserver(t)
	id := mustReserve(t, n, "alice", 100, time.Minute).ID
	for range 3 {
		mustReserve(t, n, "bob", 1, time.Minute)
	}
	n.Reservations.bounds = bounds{all: 4, waiting: 1, share: 4}
	mustSettle(t, n, mustReserve(t, peer, "carol", 1, time.Minute).ID, 1) // the reservation has not reached n, so this leaves a placeholder
	for range 2 {
		mustSettle(t, n, id, 700)
		wantLevel(t, n, "alice", 300)
	}
}

func TestSettlementsNeedNoRoomAmongReservations(t *testing.T) {
	n, peer := reserver(t), reserver(t)
	n.bounds = bounds{all: 2, waiting: 20, share: 8}
	for range 2 {
		mustReserve(t, n, "bob", 1, time.Minute)
	}
	for range 10 {
		mustSettle(t, n, mustReserve(t, peer, "carol", 1, time.Minute).ID, 1)
	}
	want := map[string]float64{"node": 1, "key": 0.25, "waiting": 0.5}
	n.collectBounds(func(d *prometheus.Desc, v float64, labels ...string) {
		if d == descReservationsFill && v != want[labels[0]] {
			t.Errorf("%s is filled to %v, want %v", labels[0], v, want[labels[0]])
		}
	})
}

func TestFullTableAcceptsRepeatedRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := reserver(t)
		n.Reservations.bounds = bounds{all: 2, share: 2}
		id := mustReserve(t, n, "alice", 100, time.Minute).ID
		for range 2 {
			if _, err := n.Renew(id, time.Minute, used(30)); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestFullTableSettlesAllPartsOrNone(t *testing.T) {
	n := quietNode(t, 1000, "1/d", 100, func(c *limiter.Config) {
		c.Limits[0].Groups, c.Limits[0].Amount = []string{"chat"}, "tokens"
		c.Limits = append(c.Limits, c.Limits[0])
		c.Limits[1].Name = "other"
	})
	n.Reservations.bounds.waiting = 1
	now := time.Now().Unix()
	_, err := n.SettleTogether(n.clientID(n.newID(now, now+60), "chat"), used(5))
	wantRefusal(t, err, 503, "no record of the reservation")
	if held := n.count(); held != 0 {
		t.Errorf("%d parts were recorded", held)
	}
}
