package netset

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// crowded draws networks that often touch or contain each other, also at both ends of the address
// space.
var crowded = rapid.Custom(func(t *rapid.T) netip.Prefix {
	bytes := slices.Repeat([]byte{rapid.SampledFrom([]byte{0, 255}).Draw(t, "fill")}, rapid.SampledFrom([]int{4, 16}).Draw(t, "size"))
	bytes[len(bytes)-1] ^= rapid.ByteMax(31).Draw(t, "last")
	a, _ := netip.AddrFromSlice(bytes)
	if rapid.IntRange(0, 40).Draw(t, "wide") == 20 {
		return netip.PrefixFrom(a, rapid.IntRange(-1, 2).Draw(t, "bits")) // -1 is invalid
	}
	return netip.PrefixFrom(a, a.BitLen()-rapid.IntRange(0, 3).Draw(t, "host bits"))
})

// boundaries returns the first and last address of a network, and their neighbors outside it.
func boundaries(network netip.Prefix) []netip.Addr {
	first := network.Masked().Addr()
	bytes := first.AsSlice()
	for bit := max(0, network.Bits()); bit < first.BitLen(); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(bytes)
	return []netip.Addr{first.Prev(), first, last, last.Next()}
}

func TestAMergedListAgreesWithAPlainSearch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		list := rapid.SliceOfN(crowded, rapid.IntRange(0, 40).Draw(t, "length"), 60).Draw(t, "list")
		set := Merge(list)
		for _, network := range slices.Concat(list, set, rapid.SliceOfN(crowded, 20, 20).Draw(t, "others")) {
			for _, a := range boundaries(network) {
				if want := slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Contains(a) }); set.Contains(a) != want {
					t.Fatalf("%v contains %v: want %t", set, a, want)
				}
			}
			if want := slices.ContainsFunc(list, network.Overlaps); set.Overlaps(network) != want {
				t.Fatalf("%v overlaps %v: want %t", set, network, want)
			}
		}
		for i := 1; i < len(set); i++ {
			both := netip.PrefixFrom(set[i].Addr(), set[i].Bits()-1)
			if set[i-1].Overlaps(set[i]) || set[i-1].Bits() == set[i].Bits() && both.Overlaps(set[i-1]) {
				t.Fatalf("%v and %v are not merged", set[i-1], set[i])
			}
		}
	})
}
