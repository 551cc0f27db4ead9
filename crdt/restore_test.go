package crdt

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

// quotaCopy is a quota's bucket in one cluster.
type quotaCopy struct {
	Bucket
	quota  Definition
	writer Writer
}

func newQuotaCopy(w Writer) *quotaCopy {
	h := &quotaCopy{quota: Definition{Capacity: 100 * Token, Window: Day}, writer: w}
	h.quota.Present, _, _, _ = h.quota.Span(time.Date(2026, 5, 5, 12, 0, 0, 0, time.UTC), time.UTC)
	h.Gen = h.quota.First
	return h
}

func (h *quotaCopy) charge(n Milli) {
	h.Discard()
	h.Charge(&h.quota, 0, n, SlotID{h.writer, 1})
}

// compact performs a compaction step, unless the key has no bucket yet. No node compacts such a
// key: see Regenerate.
func (h *quotaCopy) compact() {
	if len(h.Slots()) > 0 {
		h.Regenerate(&h.quota, 0)
	}
}

// change applies a random operation to the bucket.
func (h *quotaCopy) change(r *rand.Rand) {
	n := Milli(1+r.IntN(90)) * Token
	switch r.IntN(8) {
	case 0:
		h.Reset(&h.quota, 0)
	case 1:
		h.Credit(&h.quota, 0, n, SlotID{h.writer, 1})
	case 2:
		h.TopUp(&h.quota, 0, n, SlotID{h.writer, 1})
	case 3:
		h.compact()
	case 4: // a restart
		h.Bucket = h.Clone()
		h.writer++
	default:
		h.charge(n)
	}
}

func (h *quotaCopy) restore(backup Bucket, made int) {
	backup = backup.Clone()
	next := h.Restored(&backup, time.Unix(int64(1+made), 0), Owed{})
	h.Join(&next)
}

func (h *quotaCopy) want(t *testing.T, what string, used, toppedUp Milli) {
	t.Helper()
	if h.Used() != used || h.ToppedUp() != toppedUp {
		t.Fatalf("%s: %d used and %d topped up, want %d and %d\n%+v", what, h.Used(), h.ToppedUp(), used, toppedUp, h.Bucket)
	}
}

// A cluster restores its own backups and those of two others, in any order. Each origin counts
// once, as of its latest backup.
func TestRestoresAddEachOriginOnce(t *testing.T) {
	seeds.Run(t, 500, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 1))
		clusters := []*quotaCopy{newQuotaCopy(1000), newQuotaCopy(2000), newQuotaCopy(3000)}
		live := clusters[0]
		backups := make([][]Bucket, 3)
		latest := make([]int, 3)
		for i, c := range clusters {
			backups[i] = []Bucket{{}}
			if i > 0 || r.IntN(2) == 0 {
				c.charge(Token)
			}
		}
		for range 60 {
			i := r.IntN(len(clusters))
			clusters[i].change(r)
			if len(clusters[i].Slots()) == 0 {
				continue // a key without a bucket is in no backup
			}
			backups[i] = append(backups[i], clusters[i].Clone())
			if r.IntN(2) == 0 {
				continue
			}
			j := 1 + r.IntN(len(backups[i])-1)
			used, toppedUp := live.Used(), live.ToppedUp()
			if i > 0 && j > latest[i] {
				now, was := &backups[i][j], &backups[i][latest[i]]
				used = max(0, used+now.Used()-was.Used())
				toppedUp += now.ToppedUp() - was.ToppedUp()
				latest[i] = j
			}
			peer := &quotaCopy{Bucket: live.Clone()}
			live.restore(backups[i][j], j)
			live.want(t, "after a restore", used, toppedUp)
			peer.restore(backups[i][j], j)
			live.Join(&peer.Bucket)
			live.want(t, "after the same restore on another node", used, toppedUp)
		}
	})
}

func TestOwnBackupAddsNothingAfterItsSlotsAreFolded(t *testing.T) {
	live := newQuotaCopy(1000)
	live.compact() // before the key's first use
	live.charge(30 * Token)
	live.TopUp(&live.quota, 0, 76*Token, SlotID{live.writer, 1})
	backup := live.Clone()
	for range 4 {
		live.compact()
		live.restore(backup, 1)
		live.want(t, "after a restore", 30*Token, 76*Token)
	}
}

func TestARestoredBucketCountsOnceWhenItsOriginReturns(t *testing.T) {
	lost, live := newQuotaCopy(1000), newQuotaCopy(2000)
	lost.charge(70 * Token)
	lost.Reset(&lost.quota, 0)
	lost.charge(30 * Token)
	live.charge(5 * Token)
	live.restore(lost.Bucket, 1)
	lost.charge(2 * Token)
	live.Join(&lost.Bucket)
	live.want(t, "with the origin's own data", 37*Token, 0)
	live.restore(lost.Bucket, 2)
	live.want(t, "with a backup of that data", 37*Token, 0)
	lost.restore(live.Bucket, 3)
	lost.want(t, "after moving back", 37*Token, 0)
}

// Earlier releases record no ancestors when they start a new generation, so such a bucket has no
// writers that identify its history.
func TestRestoreOfGenerationsWithoutAncestors(t *testing.T) {
	old := newQuotaCopy(1000)
	old.charge(70 * Token)
	first := old.Clone()
	old.Bucket = Bucket{Gen: old.Gen + 1, Filled: -60 * Token}
	old.restore(first, 1)
	old.want(t, "in the same cluster", 60*Token, 0)

	live := newQuotaCopy(2000)
	live.charge(5 * Token)
	live.restore(first, 1)
	for range 2 {
		live.restore(old.Bucket, 2)
		live.want(t, "in another cluster", 65*Token, 0)
	}
}

func TestARestoreIntoAnEmptyClusterKeepsTheLastReset(t *testing.T) {
	lost, live := newQuotaCopy(1000), newQuotaCopy(2000)
	lost.charge(70 * Token)
	lost.NoteReset(12345)
	lost.Regenerate(&lost.quota, 0)
	live.restore(lost.Bucket, 1)
	if live.ResetAt() != 12345 {
		t.Errorf("the last reset is at %d, want 12345", live.ResetAt())
	}
}
