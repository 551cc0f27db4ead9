package listen

import (
	"crypto/tls"
	"fmt"
	"testing"
)

func TestWaitersHoldHalfOfTheConnections(t *testing.T) {
	l := newListener(nil, Share{"http", 1, 64}, nil, nil)
	var releases []func()
	fill := func(address string) (held int) {
		for ; ; held++ {
			c, reason := l.connect(address)
			if reason != "" {
				t.Fatalf("no room for a settlement from %s: %s", address, reason)
			}
			defer c.Close()
			for range 3 { // several requests on one connection, as with HTTP/2
				release, ok := Hold(ConnContext(t.Context(), tls.Server(c, nil)))
				releases = append(releases, release)
				if !ok {
					return held
				}
			}
		}
	}
	for i, want := range []int{4, 4, 4, 4, 4, 4, 4, 4, 0} {
		if got := fill(fmt.Sprint("192.0.2.", i)); got != want {
			t.Errorf("address %d holds %d connections; want %d", i, got, want)
		}
	}
	for _, release := range releases {
		release()
	}
	if got := fill("192.0.2.0"); got != 4 {
		t.Errorf("after all have ended, an address holds %d connections", got)
	}
}
