package limiter

import (
	"cmp"
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter/hotkeys"
	"github.com/openclaw/edge/node/internal/store"
)

func TestTopRanksWhatWasTakenMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := quietNode(t, 1000, "10", 10_000)
		random := rand.New(rand.NewSource(1))
		keys := benchKeys(500)
		before, meanwhile := map[string]int64{}, map[string]int64{}
		take := func(key string, cost int64, into map[string]int64) {
			if cost > 0 {
				n.Take("bench", key, cost)
				into[key] += cost
			}
		}
		for _, k := range keys {
			take(k, int64(1+random.Intn(500)), before)
		}
		top := n.Top(func() {
			time.Sleep(2 * time.Second)
			for _, k := range keys {
				take(k, int64(random.Intn(501)), meanwhile)
			}
		})
		byRate := slices.SortedFunc(slices.Values(keys), func(a, b string) int {
			return cmp.Or(cmp.Compare(meanwhile[b], meanwhile[a]), cmp.Compare(a, b))
		})
		if len(top.Hot.First(hotkeys.Most)) != hotkeys.Most {
			t.Fatalf("%d hot keys", len(top.Hot.First(hotkeys.Most)))
		}
		for i, k := range top.Hot.First(hotkeys.Most) {
			if want := byRate[i]; k.Key != want || k.Taken != crdt.Milli(meanwhile[want]*1000/2) || k.Level.Whole() != 1000-before[want]-meanwhile[want] {
				t.Errorf("place %d: %+v, want %s with %d taken in two seconds", i, k, want, meanwhile[want])
			}
		}
		dry := 0
		for _, k := range keys {
			if before[k]+meanwhile[k] == 1000 {
				dry++
			}
		}
		if top.Live != len(keys) || top.Dry != dry || top.Indebted != 0 {
			t.Errorf("live %d, dry %d of %d, in debt %d", top.Live, top.Dry, dry, top.Indebted)
		}
	})
}

// What peers took counts, too: it arrives in their slots. A debt is ranked by its size, and a dry
// key that is still asked for comes before one that is not.
func TestTopSeesTheWholeCluster(t *testing.T) {
	here, there := quietNode(t, 100, "10", 1000), quietNode(t, 100, "10", 1000)
	here.Begin()
	there.Begin()
	for key, cost := range map[string]int64{"dry": 100, "deep": 90, "shallow": 60, "old": 90, "idle": 1} {
		here.Take("bench", key, cost)
	}
	there.Take("bench", "old", 95)
	deliver(t, here, there, "old")
	top := here.Top(func() {
		there.Take("bench", "deep", 90)
		there.Take("bench", "shallow", 60)
		deliver(t, here, there, "deep")
		deliver(t, here, there, "shallow")
	})
	names := func(l hotkeys.List) (all []string) {
		for _, k := range l.First(hotkeys.Most) {
			all = append(all, fmt.Sprintf("%s %d", k.Key, max(0, -k.Level)/1000))
		}
		return all
	}
	got := fmt.Sprint(names(top.Hot), names(top.Empty), names(top.Debts))
	if want := "[deep 80 shallow 20] [deep 80 shallow 20 old 85 dry 0] [old 85 deep 80 shallow 20]"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if top.Live != 5 || top.Dry != 4 || top.Indebted != 3 {
		t.Errorf("%+v", top)
	}
}

// However many buckets there are, ranking them allocates for the shards and the lists only: it
// happens under the locks that takes wait for.
func TestTopAllocatesNothingForABucket(t *testing.T) {
	n := quietNode(t, 100, "10", 20_000)
	for _, k := range benchKeys(10_000) {
		n.Take("bench", k, 100)
	}
	if got := testing.AllocsPerRun(3, func() { n.Top(func() {}) }); got > 10*store.Shards {
		t.Errorf("%v allocations", got)
	}
}
