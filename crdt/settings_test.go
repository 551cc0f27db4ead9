package crdt

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func prefixes(texts ...string) (nets []netip.Prefix) {
	for _, text := range texts {
		nets = append(nets, netip.MustParsePrefix(text))
	}
	return nets
}

func quotaWith(s Settings) Definition {
	return Definition{Name: "a", Capacity: Token, Window: Day, MaxBuckets: 1, Settings: s}
}

func TestWordsAndSettingsAgree(t *testing.T) {
	for words, s := range map[string]Settings{
		"":                 {},
		"plan":             {PlanEntry: true},
		"in_flight":        {InFlight: true},
		"counts":           {UnknownWords: "counts"},
		"most=x exempt=10": {UnknownWords: "most=x exempt=10"},
		"counts=a sized_by=caller most=1/m exempt=10.0.0.0/8,::/64": {Amount: "a", MaxRate: rate(t, "1/m"), Exempt: prefixes("10.0.0.0/8", "::/64")},
	} {
		text := quotaWith(Settings{})
		text.setWords(words)
		typed, fromText := newSet(t, 0, 1, quotaWith(s)), newSet(t, 0, 1, text)
		if !reflect.DeepEqual(typed, fromText) || typed.tagged || !bytes.HasSuffix(typed.Bytes(), []byte(words)) {
			t.Errorf("%q: typed %+v, from text %+v", words, typed, fromText)
		}
	}
}

func TestAnEditReplacesTheSpelling(t *testing.T) {
	d := quotaWith(Settings{})
	d.setWords("counts=a in_flight")
	d.Amount = "b"
	if got := d.text(); got != "in_flight counts=b" {
		t.Errorf("encoded as %q", got)
	}
}

func TestWordsKeepTheirSpelling(t *testing.T) {
	const words = "exempt=10.0.0.0/8  most=60/m counts=a"
	d := quotaWith(Settings{})
	d.setWords(words)
	set, err := DecodeSet(newSet(t, 0, 1, d).Bytes())
	if err != nil || !bytes.HasSuffix(set.Bytes(), []byte(words)) || set.Limits[0].Amount != "a" {
		t.Errorf("%+v, %v", set, err)
	}
}

// taggedGolden is the expected encoding of taggedExample, in hex.
const taggedGolden = "93040192" + // format, number, two definitions
	"9ea161cd03e892000000a0000001c0a0900050" + "97" + // the fixed fields, then seven tagged ones
	"9201c406746f6b656e73" + "9202c400" + "9203c410000000000000000100000000000f4240" +
	"9204c418040a000000081020010db800000000000000000000000020" + "9207c4023137" + "9208c4025a5f" + "9209c40178" +
	"9ea3614070cd03e892000000a0000001c0a0900050" + "92" + "9205c400" + "9206c4023568"

func taggedExample(t testing.TB) *Set {
	perSecond, _ := ParseRate("1")
	a := quotaWith(Settings{Amount: "tokens", InFlight: true, MaxRate: perSecond, Exempt: prefixes("10.0.0.0/8", "2001:db8::/32"), UnknownWords: "x"})
	a.Window, a.WarnAt, a.WarnMore = MonthFrom(17), 80, []uint8{90, 95}
	entry := a.ForPlan("p")
	entry.Window, _ = ParseWindow("5h")
	set, err := NewSet(0, 1, []Definition{a, entry})
	if err != nil {
		t.Fatal(err)
	}
	return set
}

func TestTaggedFormat(t *testing.T) {
	set := taggedExample(t)
	if got := hex.EncodeToString(set.Bytes()); got != taggedGolden {
		t.Errorf("encoded as %s", got)
	}
	if back, err := DecodeSet(set.Bytes()); err != nil || !set.tagged || !reflect.DeepEqual(back, set) {
		t.Errorf("decoded as %+v, %v", back, err)
	}
}

func TestTheTaggedFormatIsUsedOnlyIfNeeded(t *testing.T) {
	for length, want := range map[int]bool{57: false, 58: true} {
		if got := newSet(t, 0, 1, quotaWith(Settings{Amount: strings.Repeat("x", length)})).tagged; got != want {
			t.Errorf("a name of %d bytes: tagged is %v", length, got)
		}
	}
	for key, want := range map[string]bool{
		"host": true, "tenant:host+ip": true, "user:claim=sub": true, "net:ip=64/24+method": true,
		"ip": false, "host:header=X-Host": false, "claim:header=X-Claim+ip=48": false,
	} {
		d := quotaWith(Settings{})
		d.Key = key
		if got := newSet(t, 0, 1, d).tagged; got != want {
			t.Errorf("the key %s: tagged is %v", key, got)
		}
	}
	small := newSet(t, 0, 1, quotaWith(Settings{}))
	small.tagged = true
	if _, err := DecodeSet(small.encode()); err == nil {
		t.Error("a set has a second encoding")
	}
}

func TestUnknownTagsSurvive(t *testing.T) {
	later := newSet(t, 0, 1, quotaWith(Settings{Amount: "a", unknownFields: []field{{40, []byte("new")}, {41, []byte{}}}}))
	set, err := DecodeSet(later.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	if got := set.Limits[0].Unknown(); set.Edition != later.Edition || got != "setting #40 setting #41" {
		t.Errorf("edition %v, unknown %q", set.Edition, got)
	}
}

func TestInvalidSettingsAreRejected(t *testing.T) {
	for want, s := range map[string]Settings{
		"the maximum is 4000": {Exempt: slices.Repeat(prefixes("10.0.0.0/8"), MaxExempt+1)},
		"invalid network":     {Exempt: []netip.Prefix{{}}},
		"one word":            {Amount: "a in_flight"},
		"a plan can only":     {PlanEntry: true, InFlight: true},
		"unknown setting":     {UnknownWords: "in_flight"},
	} {
		if _, err := NewSet(0, 1, []Definition{quotaWith(s)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestExemptIndexMatchesAScan(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	network := func() netip.Prefix {
		b := [16]byte{byte(random.IntN(4)), byte(random.IntN(256))}
		addr, _ := netip.AddrFromSlice(b[:4+12*random.IntN(2)])
		return netip.PrefixFrom(addr, 7+random.IntN(10))
	}
	for size := range 50 {
		var list []netip.Prefix
		for range size {
			list = append(list, network())
		}
		d := newSet(t, 0, 1, quotaWith(Settings{Exempt: list})).Limits[0]
		for range 200 {
			net := network()
			want := slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Bits() <= net.Bits() && p.Contains(net.Addr()) })
			if d.ExemptsNetwork(net) != want || d.ExemptsNetwork(netip.Prefix{}) {
				t.Fatalf("%v in %v: want %v", net, list, want)
			}
		}
	}
}

// Every set that decodes must encode to the same bytes, also when it is rebuilt from its decoded
// definitions.
func FuzzTaggedSet(f *testing.F) {
	f.Add(taggedExample(f).Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		set, err := DecodeSet(b)
		if err != nil {
			return
		}
		if again := newSet(t, set.Edition.Forced(), set.Edition.Version(), set.Limits...); !bytes.Equal(again.Bytes(), b) {
			t.Errorf("encoded again as %x", again.Bytes())
		}
	})
}

// Every set that has words of the text format must decode to the same settings on a peer.
func FuzzWords(f *testing.F) {
	f.Add("plan", false)
	f.Add("counts=a most=1/m x exempt=10.0.0.0/8,::/64 in_flight", true)
	f.Fuzz(func(t *testing.T, words string, tagged bool) {
		defs := []Definition{{Name: "a", Capacity: Token, MaxBuckets: 1}}
		defs[0].setWords(words)
		if tagged {
			defs = append(defs, Definition{Name: "b", Capacity: Token, MaxBuckets: 1, Settings: Settings{Amount: strings.Repeat("x", MaxName)}})
		}
		set, err := NewSet(0, 1, defs)
		if err != nil {
			return
		}
		back, err := DecodeSet(set.Bytes())
		if err != nil {
			t.Fatal(err)
		}
		if d := &set.Limits[0]; d.Unknown() == "" && !d.Same(&back.Limits[0]) {
			t.Errorf("%+v became %+v", d, back.Limits[0])
		}
	})
}
