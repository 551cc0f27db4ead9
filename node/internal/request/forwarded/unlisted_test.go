package forwarded

import (
	"net/http"
	"net/netip"
	"testing"
)

func FuzzVisitorCannotHideAProxy(f *testing.F) {
	for _, sent := range []string{"", "10.1.2.3", ",, ,", "unknown, 10.1.2.3:80"} {
		f.Add(sent)
	}
	proxy := netip.MustParseAddr("10.1.2.3")
	f.Fuzz(func(t *testing.T, sent string) {
		for _, c := range []Chain{
			{Hops: []string{sent + ", 192.0.2.1"}, Peer: proxy, Client: proxy},
			{Hops: []string{sent, "192.0.2.1", "10.1.2.3:80"}, Peer: netip.IPv6Loopback(), Client: proxy},
		} {
			if got := c.Behind(); got != "192.0.2.1" {
				t.Errorf("%v: got %q", c, got)
			}
		}
	})
}

func FuzzVisitorCannotExtendTheHeader(f *testing.F) {
	f.Add("192.0.2.9")
	f.Add("2001:db8::1%zone")
	f.Fuzz(func(t *testing.T, sent string) {
		for _, name := range []string{"X-Real-Ip", "Cloudfront-Viewer-Address"} {
			for _, values := range [][]string{{sent, "192.0.2.1:80"}, {sent + ",192.0.2.1:80"}} {
				if got, ok := headerAddress(http.Header{name: values}, name); ok {
					t.Errorf("%s: %q gave %s", name, values, got)
				}
			}
		}
	})
}

func TestSuspectsAreBounded(t *testing.T) {
	var d Detector
	suspect := netip.MustParseAddr("2001:db8::")
	for range 3 * maxSuspects {
		suspect = suspect.Next()
		if d.reachesMany(suspect, "192.0.2.1") || len(d.suspects) > maxSuspects {
			t.Fatalf("warned of %s, or holds too many suspects: %d", suspect, len(d.suspects))
		}
	}
}
