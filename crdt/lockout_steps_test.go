package crdt

import (
	"slices"
	"testing"
	"time"
)

var locks = Definition{Capacity: Milli(time.Hour.Milliseconds()), Rate: LockRate, Present: Present{Idle: Instant(2 * time.Hour)}}

// lockedTimes returns a bucket with n lockouts of an hour, the last of which starts at reading r.
func lockedTimes(n int, r Instant) Bucket {
	b := NewBucket(r)
	b.Lock(&locks, r, time.Hour)
	for range n {
		b.AddStep(r, time.Hour)
	}
	return b
}

func wantSteps(t *testing.T, b *Bucket, after time.Duration, want int) {
	t.Helper()
	if got, _ := b.Steps(Instant(after)); got != want {
		t.Errorf("%d steps after %v, want %d", got, after, want)
	}
}

func TestStepsAreForgottenADayAfterTheLastLockout(t *testing.T) {
	b := lockedTimes(20, 0)
	wantSteps(t, &b, 25*time.Hour-time.Second, maxStepCount)
	wantSteps(t, &b, 25*time.Hour, 0)
	if locks.Expired(&b, Instant(25*time.Hour)) || !locks.Expired(&b, Instant(27*time.Hour)) {
		t.Error("the bucket does not expire soon after its steps")
	}

	again := b.Clone()
	again.AddStep(Instant(25*time.Hour), time.Minute)
	again.Join(&b)
	wantSteps(t, &again, 25*time.Hour, 1)

	unlocked := b.Clone()
	unlocked.Unlock(&locks, Instant(time.Minute))
	unlocked.Join(&b)
	wantSteps(t, &unlocked, 24*time.Hour, maxStepCount)
	wantSteps(t, &unlocked, 24*time.Hour+time.Minute, 0)
}

func TestAnOldCopyDoesNotUndoAResetOfSteps(t *testing.T) {
	old := lockedTimes(3, 0)
	b := old.Clone()
	b.Unlock(&locks, 0)
	b.ClearSteps(&locks, 0)
	for _, after := range []time.Duration{time.Minute, 12 * time.Hour, 24*time.Hour + 30*time.Minute} {
		if replace, _, _ := locks.Merge(&b, new(old.Clone()), Instant(after)); replace {
			t.Errorf("the old copy replaces the reset after %v", after)
		}
		wantSteps(t, &b, after, 0)
	}
}

func FuzzLockoutSteps(f *testing.F) {
	f.Add(encodeDurations([]time.Duration{time.Minute, time.Hour}))
	f.Add(encodeDurations([]time.Duration{time.Hour, time.Minute}))
	f.Add(encodeDurations([]time.Duration{-time.Hour}))
	f.Fuzz(func(t *testing.T, v []byte) {
		d := Definition{Name: "a", Capacity: Token, Window: Day, MaxBuckets: 1, Lockout: time.Second, LockoutMore: decodeDurations(v)}
		set, err := NewSet(0, 1, []Definition{d})
		if err != nil {
			return
		}
		back, err := DecodeSet(set.Bytes())
		if err != nil || !slices.Equal(back.Limits[0].Lockouts(), d.Lockouts()) || !slices.IsSorted(d.Lockouts()) {
			t.Errorf("%v: %v", d.Lockouts(), err)
		}
	})
}
