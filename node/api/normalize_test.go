package api_test

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
)

const secret = "header=X-API-Key,hash"

// hashed is the output of `printf %s sk-1 | sha256sum | cut -c-32`.
const hashed = "0f2c10bf3d128c719c6bfa4ecbae94b7"

// All spellings of a key map to the same bucket.
func TestOneKeyForAllCallers(t *testing.T) {
	for _, c := range []struct{ places, written, want string }{
		{"ip", "203.0.113.7", "203.0.113.7"},
		{"ip", "203.0.113.7:50001", "203.0.113.7"},
		{"ip", "::ffff:203.0.113.7", "203.0.113.7"},
		{"ip", "[::ffff:203.0.113.7]:443", "203.0.113.7"},
		{"ip", "2001:db8:1:2:3::4", "2001:db8:1:2::/64"},
		{"ip", "[2001:db8:1:2:3::4]:443", "2001:db8:1:2::/64"},
		{"ip", "[2001:db8:1:2:3::4]", "2001:db8:1:2::/64"},
		{"ip", "2001:db8:1:2::4%eth0", "2001:db8:1:2::/64"},
		{"ip", "2001:db8:1:2::/64", "2001:db8:1:2::/64"},
		{"ip=48", "2001:db8:1:2::/64", "2001:db8:1::/48"},
		{"ip", "somebody", "somebody"},
		{secret, "sk-1", hashed},
		{secret, hashed, hashed},
		{secret, strings.ToUpper(hashed), string(api.AppendHash(nil, strings.ToUpper(hashed)))},
		{"header=Authorization,hash", "Bearer sk-1", hashed},
		{"header=Authorization,hash", "sk-1", hashed},
		{"header=authorization", "bearer  alice", "alice"},
		{"path=2", "/v1//users/7?page=2", "/v1/users"},
		{"header=X-User-ID", "2001:db8::1", "2001:db8::1"},
		{"", "a|b%7C", "a|b%7C"},
		{"header=X-Org " + secret, "acme|sk-1", "acme|" + hashed},
		{"header=X-Org ip", "a%7Cb|203.0.113.7:80", "a%7Cb|203.0.113.7"},
		{"header=X-Org header=X-Team", "a%7Cb|c", "a%7Cb|c"},
	} {
		places := strings.Split(c.places, " ")
		if got := api.InPath(places, c.written); got != c.want {
			t.Errorf("%s: %q is %q, want %q", c.places, c.written, got, c.want)
		}
		if api.AsGiven(places) && c.want != c.written {
			t.Errorf("%s: %q does not count as it is", c.places, c.written)
		}
	}
	if got, err := api.Counted(secret, hashed); got == hashed || err != nil {
		t.Errorf("by name, an API key of 32 hex digits is taken for a hash: %s, %v", got, err)
	}
}

// Stored must be idempotent, because stored keys pass through it again at each restart. It must
// also never keep a plain API key.
func FuzzStored(f *testing.F) {
	f.Add("acme|sk-1", "sk-1")
	f.Add("2001:db8::1|%7C%25", "2001:db8::/64")
	f.Add("[::1]:80|a", hashed)
	f.Fuzz(func(t *testing.T, key, value string) {
		for _, places := range [][]string{{"ip"}, {"ip=48"}, {secret}, {"header=X-Org", secret}, {"ip", "path=1"}, {"header=X-Org"}, {"path=2"}} {
			once := api.Stored(places, key)
			if twice := api.Stored(places, once); twice != once {
				t.Errorf("%q at %v is %q, and then %q", key, places, once, twice)
			}
			counted, err := api.Counted(places[0], value)
			if name := string(api.AppendKey(nil, counted)); err == nil && len(places) == 1 && api.Stored(places, name) != name {
				t.Errorf("%q counts as %q at %v, and stored as %q", value, name, places, api.Stored(places, name))
			}
			if places[0] == secret && key != api.NoValue && len(once) != 32 {
				t.Errorf("%q is stored as %q", key, once)
			}
		}
	})
}
