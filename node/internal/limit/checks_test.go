package limit

import (
	"net/netip"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

func TestTheExemptCheckDoesNotAllocate(t *testing.T) {
	d := crdt.Definition{Name: "a", Capacity: crdt.Token, Window: crdt.Day, MaxBuckets: 1, Key: "method+ip"}
	for i := range 1000 {
		d.Exempt = append(d.Exempt, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i)}), 24))
	}
	d.Exempt = append(d.Exempt, netip.MustParsePrefix("2001:db8::/48"))
	set, err := crdt.NewSet(0, 1, []crdt.Definition{d})
	if err != nil {
		t.Fatal(err)
	}
	l := &Limit{Definition: set.Limits[0]}
	l.Keys, l.Places = l.KeyNames()
	l.KeySpec = key.Parse(l.Places)
	for key, want := range map[string]bool{"GET|10.3.231.9": true, "GET|10.3.232.9": false, "GET|2001:db8:0:1::/64": true, "GET|2001:db9::/64": false, "10.0.0.1": false} {
		var got bool
		if allocs := testing.AllocsPerRun(10, func() { got = l.Exempts(key) }); got != want || allocs > 0 {
			t.Errorf("%s: %v with %v allocations, want %v with none", key, got, allocs, want)
		}
	}
}
