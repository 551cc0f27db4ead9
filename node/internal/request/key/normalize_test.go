package key

import (
	"strings"
	"testing"
)

const secretPlace = "header=X-API-Key,hash"

// hashed is the output of `printf %s sk-1 | sha256sum | cut -c-32`.
const hashed = "0f2c10bf3d128c719c6bfa4ecbae94b7"

func normalized(place, value string) (string, error) {
	part := ParsePart(place)
	return part.Normalize(value, nil)
}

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
		{secretPlace, "sk-1", hashed},
		{secretPlace, hashed, hashed},
		{secretPlace, strings.ToUpper(hashed), string(AppendHash(nil, strings.ToUpper(hashed)))},
		{"header=Authorization,hash", "Bearer sk-1", hashed},
		{"header=Authorization,hash", "sk-1", hashed},
		{"header=authorization", "bearer  alice", "alice"},
		{"path=2", "/v1//users/7?page=2", "/v1/users"},
		{"header=X-User-ID", "2001:db8::1", "2001:db8::1"},
		{"", "a|b%7C", "a|b%7C"},
		{"header=X-Org " + secretPlace, "acme|sk-1", "acme|" + hashed},
		{"header=X-Org ip", "a%7Cb|203.0.113.7:80", "a%7Cb|203.0.113.7"},
		{"header=X-Org header=X-Team", "a%7Cb|c", "a%7Cb|c"},
	} {
		places := strings.Split(c.places, " ")
		if got := Rewrite(Parse(places), c.written); got != c.want {
			t.Errorf("%s: %q is %q, want %q", c.places, c.written, got, c.want)
		}
		if IsVerbatim(Parse(places)) && c.want != c.written {
			t.Errorf("%s: %q does not count as it is", c.places, c.written)
		}
	}
	if got, err := normalized(secretPlace, hashed); got == hashed || err != nil {
		t.Errorf("by name, an API key of 32 hex digits is taken for a hash: %s, %v", got, err)
	}
}

// FromStored must be idempotent, because stored keys pass through it again at each restart. It must
// also never keep a plain API key.
func FuzzStored(f *testing.F) {
	f.Add("acme|sk-1", "sk-1")
	f.Add("2001:db8::1|%7C%25", "2001:db8::/64")
	f.Add("[::1]:80|a", hashed)
	f.Fuzz(func(t *testing.T, text, value string) {
		for _, places := range [][]string{{"ip"}, {"ip=48"}, {secretPlace}, {"header=X-Org", secretPlace}, {"ip", "path=1"}, {"header=X-Org"}, {"path=2"}} {
			once := FromStored(Parse(places), text)
			if twice := FromStored(Parse(places), once); twice != once {
				t.Errorf("%q at %v is %q, and then %q", text, places, once, twice)
			}
			counted, err := normalized(places[0], value)
			if name := string(Append(nil, counted)); err == nil && len(places) == 1 && FromStored(Parse(places), name) != name {
				t.Errorf("%q counts as %q at %v, and stored as %q", value, name, places, FromStored(Parse(places), name))
			}
			if places[0] == secretPlace && text != NoValue && len(once) != 32 {
				t.Errorf("%q is stored as %q", text, once)
			}
		}
	})
}

// IPv4 clients have a bucket each, however they get here. Subscribers have one, whichever address they take.
func TestAnAddressCountsAsItsNetwork(t *testing.T) {
	for address, want := range map[string]string{"203.0.113.7": "203.0.113.7", "::ffff:203.0.113.7": "203.0.113.7", "64:ff9b::203.0.113.7": "203.0.113.7",
		"2001:db8:1:2:3::4": "2001:db8:1:2::/64"} {
		if got, err := normalized("ip", address); got != want || err != nil {
			t.Errorf("%s: %q, %v", address, got, err)
		}
	}
}

// What Envoy sends of Authorization is its whole value. A client that writes Bearer in another case gets no other bucket.
func TestCredentialsCountWithoutTheirScheme(t *testing.T) {
	for place, want := range map[string]string{
		"header=authorization,hash": string(AppendHash(nil, "s3cret")), "header=Authorization": "s3cret", "header=X-Name": "bEARER  s3cret",
	} {
		if got, err := normalized(place, "bEARER  s3cret"); got != want || err != nil {
			t.Errorf("%s: %q, %v", place, got, err)
		}
	}
}

func TestLowercaseAppliesToEverySpellingOfAKey(t *testing.T) {
	hash := string(AppendHash(nil, "émile"))
	for _, c := range []struct{ place, value, want string }{
		{"header=X-User,lower", "ÉMILE", "émile"},
		{"header=Authorization,lower", "Bearer ÉMILE", "émile"},
		{"header=Authorization,lower,hash", "Bearer Émile", hash},
		{"query=user,lower,hash", "ÉMILE", hash},
		{"cookie=user,hash", "émile", hash},
		{"query=authorization", "A B", "A B"},
		{"path=1,lower", "/%41PI/b", "/api"},
		{"method,lower", "GET", "get"},
	} {
		places := []string{c.place}
		counted, err := normalized(c.place, c.value)
		sameKey := counted == c.want && Rewrite(Parse(places), c.value) == c.want && FromStored(Parse(places), c.want) == c.want
		if err != nil || !sameKey || IsVerbatim(Parse(places)) != (c.value == c.want) {
			t.Errorf("%+v: counted %q, in a path %q, stored %q, %v", c, counted, Rewrite(Parse(places), c.value), FromStored(Parse(places), c.want), err)
		}
	}
	if got := Rewrite(Parse([]string{"header=A", "header=B,lower"}), "A|B%7CC"); got != "A|b%7Cc" {
		t.Errorf("a composite key becomes %q", got)
	}
}
