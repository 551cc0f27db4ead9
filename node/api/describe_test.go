package api

import (
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestQueryValues(t *testing.T) {
	for target, want := range map[string][]string{
		"/": nil, "/k=1": nil, "/?kk=1&a=k": nil, "/?K=1": nil,
		"/?a=1&k=a+b%21": {"a b!"}, "/?k": {""}, "/?k=100%&a=1": {"100%"}, "/?k=a=b": {"a=b"}, "/?k=1#2": {"1"},
		"/?k=1&k=1": {"1", "1"}, "/?k=1&%6b=2": {"1", "2"}, "/?K=1&k=2": {"1", "2"}, "/?a=1;k=1&k=2": {"1", "2"},
	} {
		if got := AppendQueryValues(nil, target, "k"); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", target, got, want)
		}
	}
}

func TestCookieValues(t *testing.T) {
	for headers, want := range map[string][]string{
		"": nil, "K=1; kk=2; a=k=3": nil, "a=1;k=2": {"2"}, ` k = "a+%62=" `: {"a+b="}, `k="`: {`"`},
		"k=1; k=2": {"1", "2"}, "k=1\nk=2": {"1", "2"}, "k=1; %6b=2": {"1", "2"},
	} {
		if got := AppendCookieValues(nil, strings.Split(headers, "\n"), "k"); !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", headers, got, want)
		}
	}
}

// If the limiter accepts a key, a Go application reads the same one.
func FuzzQueryAndCookie(f *testing.F) {
	for _, seed := range []string{"k=1", "a=%&k=%41+", "k=1;k=2", `k="%"`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		AppendCookieValues(nil, []string{text}, "k")
		got := AppendQueryValues(nil, "/?"+text, "k")
		if query, err := url.ParseQuery(text); err == nil && len(got) < 2 && !strings.Contains(text, "#") && !slices.Equal(got, query["k"]) {
			t.Errorf("%q, but net/url reads %q", got, query["k"])
		}
		if want, err := url.PathUnescape(text); err == nil && Unescape(text) != want {
			t.Errorf("unescaped to %q, want %q", Unescape(text), want)
		}
	})
}
