package ratings

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/values"
)

// ballots is a naive reference implementation of Rating, with maps and an explicit ordering of votes.
type ballots struct {
	votes map[uint64]ballot
	anon  map[crdt.SlotID][2]int64
}

type ballot struct {
	stamp crdt.Stamp
	value int
}

func newBallots() *ballots { return &ballots{map[uint64]ballot{}, map[crdt.SlotID][2]int64{}} }

func (b *ballots) join(o *ballots) {
	for rater, v := range o.votes {
		mine, met := b.votes[rater]
		if !met || v.stamp > mine.stamp || v.stamp == mine.stamp && v.value > mine.value {
			b.votes[rater] = v
		}
	}
	for id, s := range o.anon {
		b.anon[id] = [2]int64{max(b.anon[id][0], s[0]), max(b.anon[id][1], s[1])}
	}
}

func (b *ballots) vote(rater uint64, value int, now crdt.Stamp) (changed bool) {
	old, met := b.votes[rater]
	if met && old.value == value {
		return false
	}
	if met {
		now = max(now, old.stamp+1)
	}
	b.votes[rater] = ballot{now, value}
	return true
}

func (b *ballots) counts() (up, down int64) {
	for _, v := range b.votes {
		if v.value == 1 {
			up++
		} else if v.value == -1 {
			down++
		}
	}
	for _, s := range b.anon {
		up, down = up+s[0], down+s[1]
	}
	return up, down
}

// contents converts a rating to the reference representation.
func contents(r *Rating) *ballots {
	b := newBallots()
	for _, v := range r.Votes() {
		b.votes[v.Rater] = ballot{v.Stamp(), v.Value()}
	}
	for _, s := range r.Slots() {
		b.anon[s.SlotID] = [2]int64{s.P, s.N}
	}
	return b
}

func (b *ballots) equal(o *ballots) bool {
	return maps.Equal(b.votes, o.votes) && maps.Equal(b.anon, o.anon)
}

func copyOf(r *Rating) *Rating {
	c := &Rating{}
	c.Join(r)
	return c
}

func joined(a, b *Rating) *Rating {
	c := copyOf(a)
	c.Join(b)
	return c
}

func same(a, b *Rating) bool {
	upA, downA := a.Counts()
	upB, downB := b.Counts()
	return contents(a).equal(contents(b)) && upA == upB && downA == downB
}

// draw returns three replicas after random votes and merges with independent clocks, and the reference implementation's result for each.
func draw(t *rapid.T) (ratings []*Rating, references []*ballots) {
	for range 3 {
		ratings, references = append(ratings, &Rating{}), append(references, newBallots())
	}
	for range rapid.IntRange(0, 30).Draw(t, "steps") {
		i, j := rapid.IntRange(0, 2).Draw(t, "replica"), rapid.IntRange(0, 2).Draw(t, "other")
		switch rapid.IntRange(0, 4).Draw(t, "step") {
		case 0:
			up := rapid.Int64Range(0, 2).Draw(t, "up")
			id := crdt.SlotID{Writer: crdt.Writer(i + 1), Serial: 0}
			ratings[i].Add(id, up, 1)
			s := references[i].anon[id]
			references[i].anon[id] = [2]int64{s[0] + up, s[1] + 1}
		case 1:
			ratings[i].Join(ratings[j])
			references[i].join(references[j])
		default:
			rater, value := uint64(rapid.IntRange(0, 4).Draw(t, "rater")), rapid.IntRange(-1, 1).Draw(t, "vote")
			now := crdt.Stamp(rapid.IntRange(0, 2).Draw(t, "ms")<<crdt.StampBits + rapid.IntRange(1, 3).Draw(t, "count")) // clocks jump and collide
			if changed := references[i].vote(rater, value, now); ratings[i].Vote(rater, value, now) != changed {
				t.Fatalf("a vote of %d by %d changed something: want %v", value, rater, changed)
			}
		}
	}
	return ratings, references
}

func TestARatingIsWhatItsReferenceSays(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ratings, references := draw(t)
		for i, r := range ratings {
			up, down := r.Counts()
			wantUp, wantDown := references[i].counts()
			if !contents(r).equal(references[i]) || up != wantUp || down != wantDown {
				t.Fatalf("%+v, %d up, %d down; want %+v, %d, %d", contents(r), up, down, references[i], wantUp, wantDown)
			}
			if !slices.IsSortedFunc(r.votes, func(a, b Vote) int { return int(int64(a.Rater) - int64(b.Rater)) }) {
				t.Fatalf("not in order: %+v", r.votes)
			}
		}
	})
}

func TestJoinOfRatingsIsASemilattice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r, _ := draw(t)
		a, b, c := r[0], r[1], r[2]
		values.Semilattice(t, joined, same, a, b, c)
		if ab := joined(a, b); copyOf(ab).Join(a) || copyOf(a).Join(b) != !same(ab, a) {
			t.Fatalf("learnt %v:\n%+v\n%+v", copyOf(a).Join(b), contents(a), contents(b))
		}
	})
}

// A changed vote wins on any node, even if the earlier vote has a stamp a year ahead. A withdrawal wins over the vote that it withdrew.
func TestAChangeWinsOverAClockThatIsAhead(t *testing.T) {
	now := crdt.StampAt(time.Unix(1_800_000_000, 0))
	var here, there Rating
	there.Vote(7, 1, now+365*24*3600*1000<<crdt.StampBits)
	old := copyOf(&there)
	here.Join(&there)
	here.Vote(7, 0, now)
	there.Join(&here)
	here.Join(old)
	for _, r := range []*Rating{&here, &there} {
		if up, down := r.Counts(); up != 0 || down != 0 || len(r.Votes()) != 1 {
			t.Errorf("%d up, %d down, %d registers", up, down, len(r.Votes()))
		}
	}
	here.Vote(7, -1, now)
	here.Vote(8, 1, now)
	n := here.DropAfter(now)
	if up, down := here.Counts(); n != 1 || len(here.Votes()) != 1 || up != 1 || down != 0 {
		t.Errorf("%d dropped; %d up and %d down are left", n, up, down)
	}
}

// Joining the parts of a split rating gives the original rating, with the same counts.
func TestPartsJoinToTheWhole(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r, _ := draw(t)
		whole, rest := copyOf(r[0]), r[0]
		bit := uint64(1) << rapid.IntRange(0, 2).Draw(t, "bit")
		part := rest.Split(bit, bit)
		upA, downA := rest.Counts()
		upB, downB := part.Counts()
		if up, down := whole.Counts(); up != upA+upB || down != downA+downB {
			t.Fatalf("%d and %d up, %d and %d down, of %d and %d", upA, upB, downA, downB, up, down)
		}
		for _, v := range part.Votes() {
			if v.Rater&bit == 0 {
				t.Fatalf("%d is in the wrong part", v.Rater)
			}
		}
		for _, v := range rest.Votes() {
			if v.Rater&bit != 0 {
				t.Fatalf("%d was not moved", v.Rater)
			}
		}
		if !same(&part, copyOf(&part)) {
			t.Fatalf("%d up and %d down are counted of %+v", upB, downB, contents(&part))
		}
		if !same(joined(rest, &part), whole) {
			t.Fatalf("%+v\nand %+v\nof  %+v", contents(rest), contents(&part), contents(whole))
		}
	})
}

// The number of slots and the count in a slot are bounded, so a node never creates a rating that others cannot decode.
func TestSlotsOfARatingAreBounded(t *testing.T) {
	var a, b Rating
	for i := range maxSlots {
		a.Add(crdt.SlotID{Writer: crdt.Writer(i + 1), Serial: 0}, 1, 0)
	}
	b.Add(crdt.SlotID{Writer: maxSlots + 1, Serial: 0}, 1, 0)
	b.Add(crdt.SlotID{Writer: 1, Serial: 0}, 5, 0)
	if a.Add(crdt.SlotID{Writer: maxSlots + 1, Serial: 0}, 1, 0) {
		t.Error("one slot too many")
	}
	a.Join(&b)
	if up, _ := a.Counts(); up != maxSlots+4 || len(a.Slots()) != maxSlots {
		t.Errorf("%d up in %d slots", up, len(a.Slots()))
	}
	one := crdt.SlotID{Writer: 1, Serial: 0}
	if !b.Add(one, maxAnonymous-5, maxAnonymous) || b.Add(one, 1, 0) || b.Add(one, 0, 1) {
		t.Error("a slot counts further than a decoder reads, or not so far")
	}
}

// A Packer can be reused after Take, and after an Add that did not fit.
func TestAPackerForgetsWhatItTook(t *testing.T) {
	var p Packer
	var vote, anonymous, none Rating
	vote.Vote(1, 1, 7<<crdt.StampBits)
	anonymous.Add(crdt.SlotID{Writer: 1}, 1, 0)
	p.Add("none", &none, 1000)
	if len(p.Take(nil)) > 0 {
		t.Error("a rating without votes is packed")
	}
	for range 2 {
		p.Add("a", &anonymous, 0)
		if p.Add("b", &vote, 0) {
			t.Error("a batch takes more than it may")
		}
		if _, err := unpack(p.Take(nil)); err != nil {
			t.Error(err)
		}
		p.Add("b", &vote, 0)
		if out, err := unpack(p.Take(nil)); err != nil || !same(out["b"], &vote) {
			t.Errorf("%v, %v", out, err)
		}
		vote.Vote(1, -1, 9<<crdt.StampBits)
	}
}

func goldenBatch() []byte {
	now := crdt.StampAt(time.Unix(1_800_000_000, 0))
	var latte, mocha Rating
	for i := range 5 {
		latte.Vote(0x9e3779b97f4a7c15*uint64(i+1), i%3-1, now+crdt.Stamp(i*i*1000<<crdt.StampBits+i))
	}
	latte.Add(crdt.SlotID{Writer: 1<<40 + 7, Serial: 0}, 300, 2)
	mocha.Vote(3, 1, now-1)
	mocha.Add(crdt.SlotID{Writer: 1<<40 + 7, Serial: 0}, 0, 1)
	mocha.Add(crdt.SlotID{Writer: 9, Serial: 0}, 1, 0)
	var p Packer
	p.Add("coffee/latte", &latte, 1<<20)
	p.Add("coffee/mocha", &mocha, 1<<20)
	return p.Take(nil)
}

func TestGoldenRatings(t *testing.T) { values.Golden(t, "ratings", goldenBatch()) }

// A batch decodes to the ratings that were added, and respects the size limit. A large rating is split into several entries.
func TestABatchOfRatingsBringsBackWhatWentIn(t *testing.T) {
	var p Packer
	rapid.Check(t, func(t *rapid.T) {
		p.Take(nil)
		var in []*Rating
		most := rapid.IntRange(60, 400).Draw(t, "most")
		for range rapid.IntRange(1, 4).Draw(t, "draws") {
			ratings, _ := draw(t)
			for _, r := range ratings {
				if len(r.Votes())+len(r.Slots()) > 0 && p.Add(fmt.Sprint("s", len(in)), r, most) {
					in = append(in, r)
				}
			}
		}
		wire := p.Take(nil)
		if len(in) > 1 && len(wire) > most {
			t.Fatalf("%d bytes, allowed %d", len(wire), most)
		}
		if len(in) == 0 {
			return
		}
		out, err := unpack(wire)
		for i, r := range in {
			if got := out[fmt.Sprint("s", i)]; err != nil || got == nil || !same(got, r) {
				t.Fatalf("%v: %+v came back as %+v", err, contents(r), got)
			}
		}
	})
	var large Rating
	for i := range uint64(3 * maxVotes) {
		large.Vote(i, 1, crdt.Stamp(i))
	}
	p.Add("large", &large, 0)
	batch := p.Take(nil)
	out, err := unpack(batch)
	if entries := bytes.Count(batch, []byte("large")); err != nil || !same(out["large"], &large) || entries != 3 {
		t.Errorf("%d entries, %v", entries, err)
	}
}

// unpack joins the entries of a batch by subject.
func unpack(batch []byte) (map[string]*Rating, error) {
	out := map[string]*Rating{}
	var wrong error
	err := Each(batch, func(e *Entry) {
		if !same(copyOf(&e.Rating), &e.Rating) {
			wrong = fmt.Errorf("%s has other counts than votes", e.Subject)
		}
		if out[string(e.Subject)] == nil {
			out[string(e.Subject)] = &Rating{}
		}
		out[string(e.Subject)].Join(&e.Rating)
	})
	return out, cmp.Or(wrong, err)
}

func TestFindDoesNotDependOnEvenlySpacedRaters(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		raters := rapid.SliceOfN(rapid.Uint64(), 20, 100).Draw(t, "raters") // most are near 0 or the maximum
		var r Rating
		var want []uint64
		for _, rater := range raters {
			at, has := slices.BinarySearch(want, rater)
			if i, found := r.find(rater); i != at || found != has {
				t.Fatalf("%d is at %d (%v), want %d (%v)", rater, i, found, at, has)
			}
			if r.Put(NewVote(rater, 1, 1)) {
				want = slices.Insert(want, at, rater)
			}
		}
	})
}
