package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAnInvalidLevelIsAnError(t *testing.T) {
	for _, value := range []string{"", `""`, "0", "1", "3", "22", "-2", "two", "v2", "2,", "1.5", "true", "[2]", "{}"} {
		_, _, err := Parse("edge.yaml", []byte("compatibility_level: "+value+"\n"+oneLimit))
		if !strings.Contains(fmt.Sprint(err), "edge.yaml:1:") {
			t.Errorf("compatibility_level: %s gets the error %v", value, err)
		}
	}
}

func TestLevel2AndExactNetworksAreValid(t *testing.T) {
	const networks = `[10.0.0.0/8, 203.0.113.7, 203.0.113.8/32, "2001:db8::/32", "::1", "::ffff:198.51.100.0/120"]`
	mustStart(t, "compatibility_level: 2\ntrusted_proxies: "+networks+"\nlimits: [{name: a, key: ip, capacity: 1, window: day, exempt: "+networks+"}]", "")
}
