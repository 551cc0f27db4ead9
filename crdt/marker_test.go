package crdt

import (
	"testing"
	"time"
)

func markedQuota() (*Definition, Bucket) {
	d := &Definition{Capacity: 100 * Token, Window: Lifetime, Present: Present{First: Generations, Count: Generations}}
	b := NewBucket(0)
	b.Charge(d, 0, 100*Token, SlotID{1, 1})
	b.SetMark(MarkWarned, 96)
	b.SetMark(MarkExhausted, 100)
	return d, b
}

func TestMarkersMergeByEpochFirst(t *testing.T) {
	_, old := markedQuota()
	reset := old.Clone()
	reset.NoteReset(time.Now().UnixMilli())
	if got := reset.Marked(MarkWarned); got != 0 {
		t.Errorf("a reset left the marker at %d", got)
	}
	reset.SetMark(MarkWarned, 81)
	old.SetMark(MarkWarned, MaxMark)
	old.Join(&reset)
	if warned, exhausted := old.Marked(MarkWarned), old.Marked(MarkExhausted); warned != 81 || exhausted != 0 || old.Used() != 100*Token {
		t.Errorf("warned %d, exhausted %d, used %v; want 81, 0 and 100", warned, exhausted, old.Used())
	}
}

func TestMarkersSurviveGenerationsAndRestores(t *testing.T) {
	d, b := markedQuota()
	b.Regenerate(d, 0)
	empty := Bucket{Gen: d.First}
	restored := empty.Restored(&b, time.Now(), Owed{})
	for name, b := range map[string]Bucket{"regenerated": b, "restored": restored} {
		if b.Marked(MarkWarned) != 96 || b.Marked(MarkExhausted) != 100 || b.Used() != 100*Token {
			t.Errorf("%s: %+v", name, b)
		}
	}
}

func TestABackupOfAnotherClusterDoesNotMarkALiveBucket(t *testing.T) {
	d, backup := markedQuota()
	live := NewBucket(0)
	live.Charge(d, 0, 5*Token, SlotID{2, 1})
	live.SetMark(MarkWarned, 3)
	if got := live.Restored(&backup, time.Now(), Owed{}); got.Used() != 105*Token || got.Marked(MarkWarned) != 3 {
		t.Errorf("used %v and warned %d, want 105 and 3", got.Used(), got.Marked(MarkWarned))
	}
}
