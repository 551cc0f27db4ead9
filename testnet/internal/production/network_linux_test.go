package production

import (
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestPacketsAreDelayedBetweenRegionsAndDroppedAtCuts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay, lost = 75 * time.Millisecond, time.Hour
		c := &Cluster{machines: map[string]*machine{}}
		kernels := map[string]net.Conn{}
		for i, name := range []string{"home", "near", "far"} {
			m := &machine{addr: netip.AddrFrom4([4]byte{10, 77, 0, byte(i + 1)}), region: i / 2}
			m.device, kernels[name] = net.Pipe()
			c.machines[name] = m
		}
		defer c.network.start(c.machines, delay)()

		// expect sends two packets at once. The second must not wait for the delay of the first.
		expect := func(from, to string, want time.Duration) {
			t.Helper()
			header := make([]byte, 20)
			header[0] = 4 << 4
			copy(header[16:], c.machines[to].addr.AsSlice())
			began := time.Now()
			kernels[to].SetReadDeadline(began.Add(lost))
			for range 2 {
				go kernels[from].Write(header)
			}
			for range 2 {
				kernels[to].Read(make([]byte, len(header)))
				if got := time.Since(began); got != want {
					t.Errorf("from %s to %s: %v, want %v", from, to, got, want)
				}
			}
		}
		expect("home", "near", 0)
		expect("home", "far", delay)
		c.Cut("home", "near", "far")
		expect("home", "near", lost)
		expect("far", "home", lost)
		expect("far", "near", delay)
		c.Heal()
		expect("far", "home", delay)
	})
}
