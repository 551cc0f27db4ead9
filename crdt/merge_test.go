package crdt

import (
	"testing"
	"time"
)

// used returns a bucket from which the given writer has taken n at the given refill-clock reading.
func used(d *Definition, at Instant, n Milli, by Writer) *Bucket {
	b := NewBucket(at)
	b.Take(d, at, n, SlotID{by, 1})
	return &b
}

func TestMergeRefillsBothCopiesFirst(t *testing.T) {
	d := terms(10*Token, rate(t, "1"))
	for name, c := range map[string]struct{ mine, theirs *Bucket }{
		"this node's":      {used(d, 0, 5*Token, 1), used(d, 0, 0, 2)},
		"the other node's": {used(d, 0, 0, 1), used(d, 0, 5*Token, 2)},
	} {
		if replace, _, _ := d.Merge(c.mine, c.theirs, 3*second); replace || c.mine.Level(d) != 8*Token {
			t.Errorf("%s: %d left after 3 s, want 8 tokens", name, c.mine.Level(d))
		}
	}
}

// The bucket expired between two takes, so the second take started a new bucket. The copy with the
// first take must not be merged into it.
func TestMergeDropsAnExpiredCopy(t *testing.T) {
	d := terms(10*Token, rate(t, "1"))
	d.Idle = 5 * second
	before, since := used(d, 0, 5*Token, 1), used(d, 6*second, 5*Token, 2)
	since.Advance(d, 9*second)
	mine, theirs := since.Clone(), before.Clone()
	if replace, learnt, _ := d.Merge(&mine, &theirs, 9*second); replace || learnt || !equal(&mine, since) {
		t.Errorf("an expired copy changed a bucket to %+v", mine)
	}
	mine, theirs = before.Clone(), since.Clone()
	if replace, learnt, _ := d.Merge(&mine, &theirs, 9*second); !replace || !learnt || !equal(&theirs, since) {
		t.Errorf("an expired bucket was not replaced, but became %+v", mine)
	}
	if replace, learnt, _ := d.Merge(nil, &theirs, 9*second); !replace || !learnt {
		t.Error("a bucket that this node does not have was not kept")
	}
	if replace, _, _ := d.Merge(nil, before, 9*second); replace {
		t.Error("an expired bucket that this node does not have was kept")
	}
}

// A bucket may have been refilled to a later clock reading (its field Mark) than the one passed to
// Merge. Expiry is then checked at that later reading.
func TestMergeJudgesByTheLaterMark(t *testing.T) {
	d := terms(10*Token, rate(t, "1"))
	d.Idle = 5 * second
	late := used(d, 5*second, Token, 1)
	if _, learnt, _ := d.Merge(late, used(d, 0, 5*Token, 2), 4*second); learnt {
		t.Error("a copy that has expired by the mark of this node's was joined")
	}
}

func TestMergeAt(t *testing.T) {
	for mark, want := range map[Instant]Instant{5: 10, 12: 12, 15: 15, 99: 15} {
		if got := MergeAt(10, mark, 5); got != want {
			t.Errorf("a mark of %d is merged at %d, want %d", mark, got, want)
		}
	}
}

func TestExpired(t *testing.T) {
	limit, quota := terms(10*Token, rate(t, "1")), terms(10*Token, Rate{})
	limit.Idle = 5 * second
	quota.Window = Day
	quota.Present, _, _, _ = quota.Span(time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC), time.UTC)
	ofToday := used(quota, 0, 0, 1)
	ofToday.Gen = quota.First
	for _, c := range []struct {
		name string
		d    *Definition
		b    *Bucket
		at   Instant
		want bool
	}{
		{"full and idle", limit, used(limit, 0, 3*Token, 1), 5 * second, true},
		{"full, but used lately", limit, used(limit, 0, 3*Token, 1), 5*second - 1, false},
		{"idle, but not full", limit, used(limit, 0, 9*Token, 1), 8 * second, false},
		{"without an idle time", terms(10*Token, rate(t, "1")), used(limit, 0, 3*Token, 1), 1000 * second, false},
		{"of a quota, in its window", quota, ofToday, 1e6 * second, false},
		{"of a quota, in an earlier window", quota, &Bucket{Gen: quota.First - 1}, 0, true},
	} {
		if got := c.d.Expired(c.b, c.at); got != c.want {
			t.Errorf("a bucket %s: expired is %v", c.name, got)
		}
	}
}
