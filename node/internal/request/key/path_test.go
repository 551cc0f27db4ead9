package key

import "testing"

func TestSpellingsOfAPathShareAKey(t *testing.T) {
	part := Part{Source: Path, Width: 2}
	for _, target := range []string{
		"/v1/users;a=1", "/v1;a/users;b/7", "/v1;a=b%2Fc/users", "/v1/users%3Ba", "/;a/v1/users", "/v1/x/..;/users", "/v1/users%0A", "/v1/us\ters",
		`/v1\x\..\users`, "/v1%5Cusers", "/v1/%75sers/%zz", "//a@b/v1/users#", "/v1//a@b/users?#",
	} {
		if got, err := part.Normalize(target, nil); got != "/v1/users" || err != nil {
			t.Errorf("%q has the key %q, %v", target, got, err)
		}
	}
	if got := part.fromPath("/v1/users;a=1"); got != "/v1/users" {
		t.Errorf("a key that a caller passes becomes %q", got)
	}
	for _, target := range []string{"/users/ann@example.com", "/users/ann@example.com#a", "/users//ann@example.com"} {
		if got := string(AppendPath(nil, target, 2)); got != "/users/ann@example.com" {
			t.Errorf("%q has the key %q", target, got)
		}
	}
}

// A key that a response shows must name the same bucket when it is passed back.
func FuzzPathKeyIsClean(f *testing.F) {
	for _, seed := range []string{"", "/a;b/%3B/c", `//a@b\.%0A./c#`, "http://a/%2e%2e;/%zz"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, target string) {
		if got := string(AppendPath(nil, target, 2)); !isCleanPath(got, 2) {
			t.Errorf("%q has the key %q", target, got)
		}
	})
}
