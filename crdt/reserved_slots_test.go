package crdt

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"time"
)

// recordedAt is the reading at which the buckets of releasedBuckets were written.
const recordedAt = 100 * second

// releasedBuckets opens a batch that release 58d0024 has written, and checks that it is written
// back unchanged.
func releasedBuckets(t *testing.T) (quota, lock, aside Bucket) {
	t.Helper()
	batch, err := os.ReadFile("testdata/reserved-58d0024.batch")
	if err != nil {
		t.Fatal(err)
	}
	var u Unpacker
	if err := u.Open(batch); err != nil {
		t.Fatal(err)
	}
	var p Packer
	for _, b := range []*Bucket{&quota, &lock, &aside} {
		e, err := u.Next()
		if err != nil {
			t.Fatal(err)
		}
		*b = e.Bucket
		p.Add(&Definition{Name: e.Limit}, string(e.Key), b, recordedAt, 1<<20)
	}
	if !bytes.Equal(p.Take(nil), batch) {
		t.Fatal("the batch is not written back as it was")
	}
	return quota, lock, aside
}

func TestReleasedBatchHasEveryReservedSlot(t *testing.T) {
	quota, lock, aside := releasedBuckets(t)
	folded := lastGeneration(1) // covers the slots that were reserved after that release
	folded.TopUp(&folded.quota, 0, Token, SlotID{1, 1})
	folded.NoteCredit(1)
	folded.StartEpoch(1)
	folded.SetMark(MarkBought, 1)
	folded.KeepSurplus(2, 3)
	folded.compactFully()
	folded.AddOwner(Owner{Claim: 1})
	folded.MarkOwned()
	MarkProvisional(&lock, time.UnixMilli(1))
	all := slices.Concat(quota.slots, lock.slots, aside.slots, folded.slots)
	for _, row := range reservedSlots {
		i := slices.IndexFunc(all, func(s Slot) bool { return min(s.Serial, topUps) == row.serial && (s.Writer != 0) == row.perWriter })
		if i < 0 || all[i].rules() != row || all[i].IsNote() != (all[i].P == all[i].N) {
			t.Errorf("%+v is missing, listed twice, or of the wrong kind", row)
		}
	}
	for i, want := range []int64{1777982400000, 1777986000000, 10001, 77, 88, 4001} {
		if s, _ := aside.Slot(AsideSlots()[i]); s.P != want || aside.Used() != 4*Token {
			t.Errorf("field %d of the note is %d with %d used, want %d", i, s.P, aside.Used(), want)
		}
	}
}

func TestCompactionKeepsNotes(t *testing.T) {
	quota, lock, aside := releasedBuckets(t)
	locks := &Definition{Capacity: Token, Rate: LockRate}
	for range 2 {
		got := []int64{int64(quota.Used()), int64(quota.ToppedUp()), quota.ResetAt(), int64(quota.ErasedBefore()),
			quota.Marked(MarkWarned), quota.Marked(MarkExhausted), quota.Marked(MarkClosed), int64(len(quota.origins()))}
		if want := []int64{42000, 9000, 1777982400000, int64(50 * second), 80, 100, 1778025600, 1}; !slices.Equal(got, want) {
			t.Errorf("generation %d of the quota has %v, want %v", quota.Gen, got, want)
		}
		wantLockout(t, &lock, recordedAt)
		quota.Regenerate(&newQuotaCopy(1).quota, recordedAt)
		lock.Regenerate(locks, recordedAt)
	}
	aside.Regenerate(&Definition{}, recordedAt)
	if len(aside.slots) > 0 || aside.Used() != 4*Token {
		t.Errorf("the bucket that was set aside is %+v, want its usage without slots", aside)
	}
}

// wantLockout checks that a first lockout of a minute starts at reading r.
func wantLockout(t *testing.T, b *Bucket, r Instant) {
	t.Helper()
	retry, waiting := b.Retry()
	count, left := b.Steps(r)
	waitsAMinute := waiting && retry == r+60*second
	isFirstStep := count == 1 && left == day+time.Minute
	if b.LockedFor(&Definition{Rate: LockRate}, r) != time.Minute || !waitsAMinute || !isFirstStep {
		t.Errorf("at %d, the lockout is %+v", r, b)
	}
}

func TestRebaseMovesEveryReading(t *testing.T) {
	for _, to := range []Instant{0, 7 * second, 1e6 * second} {
		quota, lock, _ := releasedBuckets(t)
		lock.Rebase(recordedAt, to)
		wantLockout(t, &lock, to)

		d := &newQuotaCopy(1).quota
		own := SlotID{99, 1}
		quota.Take(d, recordedAt, Token, own)
		quota.Rebase(recordedAt, to)
		quota.Take(d, to, Token, own)
		if s, _ := quota.Slot(own); s.N != 2000 || quota.Touched != to || quota.ErasedBefore() != 0 || quota.ResetAt() != 1777982400000 {
			t.Errorf("at %d, the quota is %+v", to, quota)
		}
	}
}

func TestResetRetainsBucketWhileReservationsCanBeOpen(t *testing.T) {
	quota, lock, _ := releasedBuckets(t)
	reset := time.UnixMilli(quota.ResetAt())
	if !quota.RetainedAt(reset.Add(time.Hour)) || quota.RetainedAt(reset.Add(2*time.Hour)) || lock.RetainedAt(reset) {
		t.Error("want only the bucket with a reset retained, for an hour")
	}
}
