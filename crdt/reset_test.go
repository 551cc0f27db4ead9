package crdt

import (
	"testing"
	"time"
)

func TestTimeOfResetSurvivesGenerationsAndMerges(t *testing.T) {
	d := &Definition{Capacity: 10 * Token, Window: Lifetime}
	a := NewBucket(0)
	a.Take(d, 0, 3*Token, SlotID{Writer: 1, Serial: 1})
	b := a.Clone()
	a.NoteReset(5000)
	a.NoteReset(4000) // the clock was set back
	b.Join(&a)
	b.Regenerate(d, 0)
	if b.ResetAt() != 5001 || b.Used() != 3*Token {
		t.Errorf("reset at %d with %v used, want 5001 and 3 tokens", b.ResetAt(), b.Used())
	}
}

func TestLockoutIsKeptUntilTheTimeToRetry(t *testing.T) {
	const minute = Instant(time.Minute)
	d := &Definition{Capacity: Token, Rate: LockRate, Present: Present{Idle: minute}}
	a := NewBucket(0)
	a.NoteRetry(d, 0, time.Hour)
	if d.Expired(&a, 59*minute) || !d.Expired(&a, 60*minute) || a.LockedFor(d, 0) != 0 {
		t.Errorf("%+v does not expire after an hour, or is locked", a)
	}
	b := a.Clone()
	b.EndWait()
	a.Join(&b)
	if a.EndWait() {
		t.Error("the end of the wait is lost in a merge")
	}
	a.NoteRetry(d, 0, time.Second)
	b.Join(&a)
	if _, waiting := b.Retry(); !waiting {
		t.Error("a shorter wait is lost in a merge")
	}
}
