package ranking

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
)

// filled returns an index of subjects in three categories. Most have few votes, so there are long
// ties, and some have none.
func filled(subjects int) (*Index, []*Entry) {
	x, r := New(), rand.New(rand.NewPCG(1, 1))
	all := []*Entry{{Subject: "a"}, {Subject: "b/"}, {Subject: "b/ü"}, {Subject: "b0"}}
	for i := len(all); i < subjects; i++ {
		all = append(all, &Entry{Subject: fmt.Sprintf("%c/%d", 'a'+i%3, i)})
	}
	for range 2 {
		for _, e := range all {
			x.Set(e, r.Int64N(2<<r.IntN(8)), r.Int64N(2<<r.IntN(5)))
		}
	}
	return x, all
}

func readAll(t testing.TB, x *Index, q Query) (all []*Entry) {
	for {
		page, more := x.Page(q)
		all = append(all, page...)
		if len(page) == 0 && q.After != nil || len(all) > x.byName.Len() {
			t.Fatalf("%+v: a page of %d after %d subjects", q, len(page), len(all))
		}
		if !more {
			return all
		}
		if len(page) != q.Count || !q.Resume(q.Cursor(page[len(page)-1])) {
			t.Fatalf("%+v: cannot continue after a page of %d", q, len(page))
		}
	}
}

func TestPagesEqualASortedList(t *testing.T) {
	x, all := filled(5000)
	checkPages(t, x, all)
}

// With huge totals, different ones tie, and scores do not fit into a sort key. Names share more
// bytes than such a key has.
func TestPagesOfSimilarSubjectsEqualASortedList(t *testing.T) {
	seeds.Run(t, 10, func(t *testing.T, seed uint64) {
		x, r := New(), rand.New(rand.NewPCG(seed, 1))
		var all []*Entry
		for i := range 200 {
			all = append(all, &Entry{Subject: fmt.Sprint([]string{"a", "b/1", "b/1234567", "c\x00"}[r.IntN(4)], i)})
		}
		for range 600 {
			base := [][2]int64{{0, 0}, {1 << 30, 1 << 30}, {1 << 50, 0}, {0, 1 << 50}}[r.IntN(4)]
			x.Set(all[r.IntN(len(all))], base[0]+r.Int64N(4), base[1]+r.Int64N(4))
		}
		checkPages(t, x, all)
		for _, e := range all {
			x.Set(e, 0, 0)
		}
		if left := x.byRank.Len() + x.byName.Len() + x.dislikes.order.Len() + len(x.dislikes.entries); left > 0 {
			t.Errorf("%d items are left without any vote", left)
		}
	})
}

func checkPages(t *testing.T, x *Index, all []*Entry) {
	slices.SortFunc(all, func(a, b *Entry) int {
		return cmp.Or(cmp.Compare(b.Wilson, a.Wilson), cmp.Compare(b.Up-b.Down, a.Up-a.Down), cmp.Compare(a.Subject, b.Subject))
	})
	for _, prefix := range []string{"", "a", "b/", "c", "b/1", "b/\xc3", "d", "\xff"} {
		want := slices.DeleteFunc(slices.Clone(all), func(e *Entry) bool { return !strings.HasPrefix(e.Subject, prefix) || e.Up+e.Down == 0 })
		for _, order := range []Order{Best, Worst, Disliked} {
			if order == Disliked {
				slices.SortFunc(want, func(a, b *Entry) int {
					return cmp.Or(cmp.Compare(WilsonLower(b.Down, b.Up), WilsonLower(a.Down, a.Up)), cmp.Compare(a.Up-a.Down, b.Up-b.Down), cmp.Compare(a.Subject, b.Subject))
				})
			}
			for _, count := range []int{1, 7, len(want), math.MaxInt} {
				q := Query{Count: count, Prefix: prefix, Order: order}
				if got := readAll(t, x, q); !slices.Equal(got, want) {
					t.Errorf("%+v: got %d subjects, want %d in order", q, len(got), len(want))
				}
			}
			slices.Reverse(want)
		}
	}
}

// addNewcomers adds 2,000 subjects with the prefix new/ and so few votes that most others rank
// above them.
func addNewcomers(x *Index) {
	for i := range int64(2000) {
		x.Set(&Entry{Subject: fmt.Sprint("new/", i)}, i%2, 1+i%3)
	}
}

// Each seek allocates once, so allocations measure the work.
func TestBetterSubjectsDoNotSlowDownAPrefix(t *testing.T) {
	work := func(others int) float64 {
		x, _ := filled(others)
		addNewcomers(x)
		return testing.AllocsPerRun(5, func() { x.Page(Query{Count: 10, Prefix: "new/"}) })
	}
	if few, many := work(2000), work(20_000); many > few {
		t.Errorf("%v allocations behind 20,000 subjects, but %v behind 2,000", many, few)
	}
}

func TestACursorOutlivesItsSubject(t *testing.T) {
	x, _ := filled(100)
	q := Query{Count: 10}
	all := readAll(t, x, q)
	cursor := q.Cursor(all[9])
	x.Set(all[9], 0, 0)
	x.Set(all[3], 0, 0)
	if !q.Resume(cursor) || !slices.Equal(readAll(t, x, q), all[10:]) {
		t.Error("the later pages have changed")
	}
}

func TestACursorFitsOnlyItsRanking(t *testing.T) {
	const golden = "4DCeDQAAAAAAAAADAAAAAAAAAAF0ZWE"
	q := Query{Prefix: "t"}
	if got := q.Cursor(&Entry{Subject: "tea", Up: 3, Down: 1}); got != golden {
		t.Errorf("got %s, want %s", got, golden)
	}
	for _, other := range []Query{{}, {Prefix: "t", Order: Worst}, {Prefix: "t", Order: Disliked}} {
		if other.Resume(golden) {
			t.Errorf("%+v accepts it", other)
		}
	}
	for i := range len(golden) {
		if q.Resume(golden[:i]) {
			t.Errorf("its first %d bytes are accepted", i)
		}
	}
}

func FuzzCursor(f *testing.F) {
	f.Add("tea", int64(3), int64(1))
	f.Add("tea", int64(math.MaxInt64), int64(1))
	x, _ := filled(50)
	f.Fuzz(func(t *testing.T, text string, up, down int64) {
		var q Query
		for _, cursor := range []string{text, q.Cursor(&Entry{Subject: text, Up: up, Down: down})} {
			if q.Resume(cursor) && math.IsNaN(q.After.Wilson) {
				t.Errorf("%q gives %+v", cursor, q.After)
			}
			x.Page(q)
		}
	})
}

// BenchmarkPage reads 100 subjects from the middle of a ranking. Sorting all subjects is the baseline.
func BenchmarkPage(b *testing.B) {
	for _, subjects := range []int{10_000, 100_000} {
		x, all := filled(subjects)
		for _, q := range []Query{{}, {Order: Worst}, {Prefix: "b"}} {
			q.Count = 100
			ranked := readAll(b, x, q)
			q.After = ranked[len(ranked)/2]
			b.Run(fmt.Sprintf("subjects=%d/worst=%t/prefix=%s", subjects, q.Order == Worst, q.Prefix), func(b *testing.B) {
				for b.Loop() {
					x.Page(q)
				}
			})
		}
		addNewcomers(x)
		b.Run(fmt.Sprintf("subjects=%d/newcomers", subjects), func(b *testing.B) {
			for b.Loop() {
				x.Page(Query{Count: 100, Prefix: "new/"})
			}
		})
		b.Run(fmt.Sprintf("subjects=%d/sort", subjects), func(b *testing.B) {
			for b.Loop() {
				slices.SortFunc(slices.Clone(all), bestFirst)
			}
		})
	}
}

// Formula and figures of Wilson's interval, as published tables have them.
func TestWilsonLower(t *testing.T) {
	for _, c := range []struct {
		up, down int64
		want     float64
	}{{0, 0, 0}, {1, 0, 0.20655}, {0, 9, 0}, {10, 0, 0.72247}, {90, 10, 0.82563}, {5, 5, 0.23659}, {600, 400, 0.56930}} {
		if got := WilsonLower(c.up, c.down); math.Abs(got-c.want) > 5e-5 {
			t.Errorf("%d of %d: %.5f, want %.5f", c.up, c.up+c.down, got, c.want)
		}
	}
}
