package limiter

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// A backup bucket serves a dry bucket only while authority is lost or failover is on, and no
// more than its own capacity and rate.
func TestABackupServesOnlyInNeed(t *testing.T) {
	n := quietNode(t, 5, "1", 10)
	def := n.Find("bench").Definition
	def.Backup = &crdt.Backup{Capacity: 3 * crdt.Token, Rate: def.Rate}
	redefine(t, n, 2, def)
	n.refill.State.Store(&refill.Authority{Speeds: [crdt.Policies]float64{1, 1, 1}}) // of many, and not lost
	take := func(times int) (admitted, backup int) {
		for range times {
			d, err := n.Take("bench", "alice", 1)
			if err != nil {
				t.Fatal(err)
			}
			if d.Backup {
				backup++
			} else if d.Allowed {
				admitted++
			}
		}
		return admitted, backup
	}
	if admitted, backup := take(20); admitted != 5 || backup != 0 {
		t.Errorf("with authority: %d admitted, %d by backup", admitted, backup)
	}
	n.refill.State.Store(&refill.Authority{})
	if admitted, backup := take(20); admitted != 0 || backup != 3 {
		t.Errorf("without: %d admitted, %d by backup, want 3", admitted, backup)
	}
	n.refill.Local.Add(int64(2 * time.Second))
	if _, backup := take(20); backup != 2 {
		t.Errorf("two seconds later: %d by backup, want 2", backup)
	}
	n.refill.State.Store(&refill.Authority{Speeds: [crdt.Policies]float64{1, 1, 1}})
	n.refill.Local.Add(int64(time.Minute))
	if _, backup := take(20); backup != 0 {
		t.Errorf("authority is back: %d by backup", backup)
	}
	n.SetFailover(true)
	if _, backup := take(20); backup != 3 {
		t.Errorf("failover: %d by backup, want 3", backup)
	}
}
