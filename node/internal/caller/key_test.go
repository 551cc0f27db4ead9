package caller

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/nodetest"
)

// A proxy's check derives the same bucket key as every other front end. The examples are shared with node/api.
func TestACheckHasTheKeyThatAllHave(t *testing.T) {
	for _, e := range nodetest.Examples(t, "../../api/testdata/keys.json") {
		if len(e.Values) > config.MaxKeyParts || slices.Contains(e.Values, "") { // a check with an empty header is rejected
			continue
		}
		r := &http.Request{Header: http.Header{}}
		var specs []string
		for i, v := range e.Values {
			name := "X-" + string(rune('A'+i))
			r.Header.Set(name, v)
			specs = append(specs, "header="+name)
		}
		spec := ParseSpec(strings.Join(specs, "+"))
		checked, err := spec.Append(nil, r, nil)
		if err != nil || string(checked) != e.Key {
			t.Errorf("%.40q: %s %v, want %s", e.Values, checked, err, e.Key)
		}
	}
}

// The key and trusted_proxies settings of a config file work in a proxy's check. So does the text form of the key setting, which is what a node
// receives from its peers.
func TestKeysAndProxiesOfTheFileAreUnderstood(t *testing.T) {
	for written, want := range map[string]string{
		"[{header: X-API-Key, hash: true}, {method: true}, {path: 3}]": "header=X-API-Key,hash+method+path=3",
		"[{host: true, lowercase: true}, ip]":                          "host+ip",
		"{path: 16}":                                                   "path=16",
		"[{ip: true}]":                                                 "ip",
	} {
		c, _, err := config.Parse("edge.yaml", []byte(`
trusted_proxies: [10.0.0.0/8, 192.0.2.1, "::ffff:198.51.100.0/120", "2001:db8::1"]
limits: [{name: a, capacity: 1, refill_rate: 1, key: `+written+`}]`))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(c.TrustedProxies); got != "[10.0.0.0/8 192.0.2.1/32 198.51.100.0/24 2001:db8::1/128]" {
			t.Error(got)
		}
		if k := ParseSpec(c.Limits[0].Key); c.Limits[0].Key != want || !isUsable(k) || max(1, len(key.Parts(*k.spec))) != 1+strings.Count(want, "+") {
			t.Errorf("%s is %s, %+v", written, c.Limits[0].Key, k)
		}
	}
	for _, later := range []string{"moon", "path=0", "path=17", "path", "+", "ip+"} {
		if isUsable(ParseSpec(later)) {
			t.Errorf("%q is taken for a key", later)
		}
	}
}

func isUsable(k Spec) bool {
	return !slices.ContainsFunc(key.Parts(*k.spec), func(p key.Part) bool { return p.Unsupported })
}
