package crdt

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func define(t testing.TB, name string, tokens Milli, perSecond string) Definition {
	return Definition{Name: name, Capacity: tokens * Token, Rate: rate(t, perSecond), MaxBuckets: 10}
}

func newSet(t failer, forced, version uint64, defs ...Definition) *Set {
	s, err := NewSet(forced, version, defs)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return s
}

// drawSet is a set of a limit out of few: sets of one version, and of one content, are common.
func drawSet(t *rapid.T) *Set {
	d := Definition{Name: "a", MaxBuckets: 1, Rate: Rate{1, 1}, Capacity: Milli(rapid.IntRange(1, 3).Draw(t, "tokens")) * Token}
	return newSet(t, uint64(rapid.IntRange(0, 1).Draw(t, "forced")), uint64(rapid.IntRange(0, 2).Draw(t, "version")), d)
}

func TestOfTwoSetsOneIsNewer(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b, c := drawSet(t), drawSet(t), drawSet(t)
		if same := bytes.Equal(a.Bytes(), b.Bytes()); a.Newer(b) && b.Newer(a) || same == (a.Newer(b) || b.Newer(a)) {
			t.Fatalf("%+v, %+v", a, b)
		}
		if a.Newer(b) && b.Newer(c) && !a.Newer(c) {
			t.Fatalf("not transitive: %+v, %+v, %+v", a, b, c)
		}
		if a.Newer(b) && a.Edition.Number < b.Edition.Number {
			t.Fatalf("the lower version is newer: %+v, %+v", a, b)
		}
	})
}

// Somebody saves a file of the highest version. There is a way back, and after it versions count as before.
func TestTheWayBackFromABadVersion(t *testing.T) {
	good, other := define(t, "a", 10, "1"), define(t, "a", 20, "1")
	sets := []*Set{newSet(t, 0, 12, good), newSet(t, 0, MaxVersion, other), newSet(t, 1, 13, good), newSet(t, 1, 14, other)}
	for i, s := range sets[1:] {
		if !s.Newer(sets[i]) {
			t.Errorf("change %d is refused", i+1)
		}
	}
	if e := sets[3].Edition; e.Version() != 14 || e.Forced() != 1 {
		t.Errorf("%+v", e)
	}
}

// Whatever changes in a limit shows.
func TestADifferentLimitIsNotTheSame(t *testing.T) {
	d := define(t, "a", 10, "1")
	old := newSet(t, 0, 1, d)
	for what, change := range map[string]func(*Definition){
		"capacity":    func(d *Definition) { d.Capacity += Token },
		"policy":      func(d *Definition) { d.Policy = Open },
		"rate":        func(d *Definition) { d.Rate = rate(t, "2") },
		"ttl":         func(d *Definition) { d.TTL = time.Hour },
		"max_buckets": func(d *Definition) { d.MaxBuckets++ },
		"key":         func(d *Definition) { d.Key = "ip" },
		"group":       func(d *Definition) { d.Groups = []string{"api"} },
		"shadow":      func(d *Definition) { d.Shadow = true },
		"warn_at":     func(d *Definition) { d.WarnAt = 80 },
		"warn_more":   func(d *Definition) { d.WarnAt, d.WarnMore = 80, []uint8{95} },
		"unknown":     func(d *Definition) { d.UnknownWords = "counts" },
		"backup":      func(d *Definition) { d.Backup = &Backup{Token, rate(t, "1")} },
	} {
		d := d
		change(&d)
		if newSet(t, 0, 2, d).Same(old) {
			t.Errorf("%s: the change does not show", what)
		}
	}
	if !newSet(t, 0, 2, d).Same(old) {
		t.Error("the same definitions are not the same")
	}
}

func TestIdleTTL(t *testing.T) {
	d := define(t, "a", 10, "10")
	if got := d.IdleTTL(); got != 600*second {
		t.Errorf("quick to fill: %d, want ten minutes", got)
	}
	d.Rate = rate(t, "1/m")
	if got := d.IdleTTL(); got != 1200*second {
		t.Errorf("ten minutes to fill: %d, want twice that", got)
	}
	d.Capacity, d.Rate = MaxCapacity, rate(t, "1/d")
	if got := d.IdleTTL(); got <= 0 {
		t.Errorf("overflow: %d", got)
	}
	if d.TTL = time.Second; d.IdleTTL() != second {
		t.Error("the author's own is not taken")
	}
}

func TestBadSetsAreRefused(t *testing.T) {
	good := define(t, "a", 10, "1")
	for want, change := range map[string]func(*Definition){
		"1 to 64 bytes":    func(d *Definition) { d.Name = strings.Repeat("a", 65) },
		"capacity must":    func(d *Definition) { d.Capacity = Unlimited + 1 },
		"refill rate must": func(d *Definition) { d.Rate = Rate{} },
		"unknown policy":   func(d *Definition) { d.Policy = Policies },
		"ttl must":         func(d *Definition) { d.TTL = -1 },
		"max_buckets must": func(d *Definition) { d.MaxBuckets = 0 },
		"key is too long":  func(d *Definition) { d.Key = strings.Repeat("k", 401) },
		"backup requires":  func(d *Definition) { d.Backup = &Backup{Capacity: Token} },
		"defined twice":    func(d *Definition) { d.Name = "b" },
		"has this name":    func(d *Definition) { d.Groups = []string{"b"} },
		"out of order":     func(d *Definition) { d.Groups = []string{"y", "x"} },
		"at most 100%":     func(d *Definition) { d.WarnAt = 101 },
		"ascending order":  func(d *Definition) { d.WarnAt, d.WarnMore = 80, []uint8{80} },
	} {
		bad := good
		change(&bad)
		if _, err := NewSet(0, 1, []Definition{define(t, "b", 1, "1"), bad}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	set := newSet(t, 0, 9, good)
	if _, err := DecodeSet(append(bytes.Clone(set.Bytes()), 0)); err == nil {
		t.Error("a byte too many was accepted")
	}
	for _, err := range []error{
		failure(NewSet(0, MaxVersion+1, []Definition{good})),
		failure(NewSet(256, 1, []Definition{good})),
		failure(NewSet(0, 1, nil)),
	} {
		if err == nil {
			t.Error("a bad set was accepted")
		}
	}
	if set.Find("nobody") != nil {
		t.Error("found what is not there")
	}
}

func failure(_ *Set, err error) error { return err }

// Released nodes would reject or misread these, so they must wait for the tagged format.
func TestNewerSettingsUseTheTaggedFormat(t *testing.T) {
	odd, _ := ParseRate("3/7m")
	group := make([]Definition, 17)
	for i := range group {
		group[i] = define(t, string(rune('a'+i)), 10, "1")
		group[i].Groups = []string{"all"}
	}
	sets := map[string][]Definition{"17 limits in a group": group}
	for name, change := range map[string]func(*Definition){
		"capacity 0":  func(d *Definition) { d.Capacity = 0 },
		"unlimited":   func(d *Definition) { d.Capacity = Unlimited },
		"second":      func(d *Definition) { d.Rate = Rate{}; d.SetInterval(IntervalOf(time.Second)) },
		"15m":         func(d *Definition) { d.Rate = Rate{}; d.SetInterval(IntervalOf(15 * time.Minute)) },
		"rate":        func(d *Definition) { d.Rate = odd },
		"backup rate": func(d *Definition) { d.Backup = &Backup{Token, odd} },
		"sized rate":  func(d *Definition) { d.Rate, d.MaxRate = Rate{}, odd },
		"lockout":     func(d *Definition) { d.Lockout = 30 * time.Minute },
	} {
		sets[name] = []Definition{define(t, "a", 10, "1")}
		change(&sets[name][0])
	}
	for name, defs := range sets {
		s, err := NewSet(0, 1, defs)
		if err != nil {
			t.Fatal(name, err)
		}
		if back, err := DecodeSet(s.Bytes()); err != nil || !s.tagged || !back.Same(s) || back.Limits[0].Lockout != defs[0].Lockout {
			t.Errorf("%s: tagged %v, %v", name, s.tagged, err)
		}
	}
}
