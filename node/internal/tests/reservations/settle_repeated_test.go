package reservations

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

const unreplicatedLimits = `
limits:
  - {name: a-tokens, key: org, capacity: 1000, window: lifetime, counts: tokens}
  - {name: slots, key: org, capacity: 9, in_flight: true}
groups:
  chat: [a-tokens, slots]
`

// unreplicated is a reservation that only its owner has. The owner is cut off, and the first node
// has accepted a settlement with 202.
type unreplicated struct {
	owner, first, second *harness.Operator
	settle               string // the request
}

func withUnreplicated(t *testing.T, play func(t *testing.T, u unreplicated)) {
	fixture.SkipIfShort(t)
	for limit, usage := range map[string]string{"a-tokens": "used=30", "chat": "tokens=30"} {
		t.Run(limit, func(t *testing.T) {
			// Snapshots are turned off, because in some test runs a periodic one would save the
			// reservation.
			withLimits := func(c *config.Config) { *c = fixture.WithFile(t, *c, harness.AccountsFile(1, unreplicatedLimits)) }
			harness.WithoutSnapshots(t, 3, withLimits, func(t *testing.T, ms []*harness.Machine) {
				u := unreplicated{first: harness.NewOperator(ms[0]), second: harness.NewOperator(ms[1]), owner: harness.NewOperator(ms[2])}
				harness.Partition(u.owner.Net, true, u.owner.Machine, u.first.Machine, u.second.Machine)
				var reserved struct{ ID string }
				body := u.owner.Do("POST /v1/reserve/"+limit+"?org=acme&tokens=100&ttl=10s", "")
				if err := json.Unmarshal([]byte(body), &reserved); err != nil {
					t.Fatal(err)
				}
				u.settle = "POST /v1/settle/" + reserved.ID + "?" + usage
				u.first.Want(u.settle, "^202 ")
				play(t, u)
			})
		})
	}
}

func (u unreplicated) heal() {
	u.owner.Net.HealAll()
	time.Sleep(30 * time.Second)
}

func (u unreplicated) wantEverywhere(status string, used float64) {
	u.first.T.Helper()
	for _, n := range []*harness.Operator{u.first, u.second, u.owner} {
		n.WantUsage("org=acme", used, 0)
		n.Want(u.settle, status)
	}
}

func TestRepeatedSettlementIsRejectedIfTheOwnerReturnsWithoutTheReservation(t *testing.T) {
	withUnreplicated(t, func(t *testing.T, u unreplicated) {
		harness.Kill(u.owner.Machine)
		for _, name := range []string{"journal", "journal.manifest"} { // as if it had crashed before its next write
			if err := os.RemoveAll(u.owner.Config.DataFile(name)); err != nil {
				t.Fatal(err)
			}
		}
		u.owner.Start()
		u.heal()
		u.wantEverywhere("^410 .*no node has a record", 0)
		log := u.first.Log.String()
		if strings.Count(log, "used=30") != 1 || strings.Contains(log, "acme") {
			t.Errorf("the log must have the usage once, and no key:\n%s", log)
		}
		time.Sleep(6 * time.Minute)
		if unmatched(u.first.Machine)+unmatched(u.second.Machine) != 0 {
			t.Error("usage that its caller charges is reported as dropped")
		}
	})
}

func TestRepeatedSettlementCountsIfTheOwnerReturnsWithTheReservation(t *testing.T) {
	withUnreplicated(t, func(_ *testing.T, u unreplicated) {
		u.owner.Stop()
		time.Sleep(time.Minute)
		u.first.Want(u.settle, "^202 ")
		u.owner.Net.HealAll()
		u.owner.Launch()
		for range 300 {
			u.first.Want(u.settle, "^20[02] ")
			time.Sleep(50 * time.Millisecond)
		}
		u.wantEverywhere("^200 ", 30)
	})
}

func TestRejectedSettlementDoesNotCountIfTheReservationAppears(t *testing.T) {
	withUnreplicated(t, func(_ *testing.T, u unreplicated) {
		u.owner.OK(u.settle) // an attempt whose response was lost
		time.Sleep(4*time.Minute + 12*time.Second)
		u.first.Want(u.settle, "^410 .*no node has a record")
		u.first.OK("POST /v1/charge/a-tokens?org=acme&tokens=30")
		u.first.Restart()
		u.heal()
		u.wantEverywhere("^410 .*no node has a record", 30)
	})
}

func TestMinorityDoesNotRejectASettlement(t *testing.T) {
	withUnreplicated(t, func(t *testing.T, u unreplicated) {
		harness.Partition(u.first.Net, true, u.first.Machine, u.second.Machine)
		time.Sleep(4*time.Minute + 30*time.Second)
		u.first.Want(u.settle, "^202 ")
		time.Sleep(time.Minute)
		u.first.Want(u.settle, "^410 .*reservation expired")
		if log := u.first.Log.String(); !strings.Contains(log, "is not billed") {
			t.Errorf("the log lacks the usage:\n%s", log)
		}
	})
}

func TestWithdrawnEstimateIsRefundedIfItsOwnerReturnsLate(t *testing.T) {
	withUnreplicated(t, func(_ *testing.T, u unreplicated) {
		u.owner.Stop()
		time.Sleep(4*time.Minute + 12*time.Second)
		u.first.Want(u.settle, "^410")
		u.first.OK("POST /v1/charge/a-tokens?org=acme&tokens=30")
		time.Sleep(3 * time.Minute)
		u.owner.Net.HealAll()
		u.owner.Start()
		u.heal()
		u.first.WantUsage("org=acme", 30, 0)
	})
}
