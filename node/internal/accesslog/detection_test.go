package accesslog

import (
	"strings"
	"testing"
)

func TestClientOfExtendedCombinedFormats(t *testing.T) {
	const rest = ` - ann ` + get + ` "-" "x"`
	for line, isGuess := range map[string]bool{
		`"a.example" 192.0.2.1` + rest:                                      false,
		`web nginx[7]: host="a.example" "a b" 192.0.2.1` + rest:             false,
		`192.0.2.1 4711` + rest:                                             false,
		`192.0.2.1` + rest + ` "GET /b HTTP/1.1" 200 5 "hit"`:               false,
		`192.0.2.9, 192.0.2.1, 10.9.0.1` + rest + ` "192.0.2.9, 192.0.2.1"`: false,
		`10.9.0.1` + rest + ` "192.0.2.1:4711"`:                             false,

		`172.16.0.9 443 192.0.2.1` + rest:                              true,
		`172.16.0.9 web1 192.0.2.1,10.9.0.1` + rest:                    true,
		`203.0.113.9 https 192.0.2.1` + rest:                           true,
		`192.0.2.1 4711 172.16.0.9` + rest:                             true,
		`192.0.2.1 https 172.16.0.9` + rest:                            true,
		`203.0.113.9 8000 192.0.2.1, 10.9.0.1` + rest:                  true,
		`192.0.2.1 ident 192.0.2.66` + rest:                            true,
		`192.0.2.1, 10.9.0.1` + rest + ` "172.16.0.7:8080"`:            true,
		`192.0.2.1, 10.9.0.1` + rest + ` "203.0.113.9:3000, [::1]:80"`: true,
		`192.0.2.1, 10.9.0.1` + rest + ` "172.16.0.9"`:                 true,
		`192.0.2.66, 10.9.0.1` + rest + ` "192.0.2.1:50000, 10.9.0.2"`: true,
	} {
		s, _ := NewStream(strings.NewReader(line), everything(map[string]string{"Authorization": RemoteUser}))
		e, err := s.Next()
		e.Host = ""
		if got := summary(e); got != "0s 192.0.2.1 GET ? /a [x] [ann]" {
			t.Errorf("%s\ngot %s, %v", line, got, err)
		}
		if got := strings.Join(s.Warnings(), "\n"); strings.Contains(got, "--format") != isGuess {
			t.Errorf("%s\ngot the warnings %q", line, got)
		}
	}
}

func TestAnUpstreamThatIsReadAsTheClientIsWarnedOf(t *testing.T) {
	s, _ := NewStream(strings.NewReader(`10.9.0.1 - - `+get+` "-" "x" "172.16.0.7:8080"`), everything(nil))
	s.Next()
	if len(s.Warnings()) != 1 {
		t.Errorf("got %q", s.Warnings())
	}
}

func TestFormatsAndMissingFieldsAreNamed(t *testing.T) {
	const caddyLine = `{"ts":1906538400,"request":{"uri":"/"}`
	for _, c := range []struct{ log, field, format, warning string }{
		{writers[0].line, RemoteUser, "common or combined", ""},
		{writers[0].line, "user", "common or combined", "cannot supply"},
		{writers[5].line, RemoteUser, "HAProxy", "cannot supply"},
		{writers[6].line, RemoteUser, "Envoy or Istio text", "cannot supply"},
		{caddyLine + "}\n{}", "user", "Caddy JSON", "no line"},
		{caddyLine + "}\n" + caddyLine + `,"user_id":""}`, RemoteUser, "Caddy JSON", ""},
	} {
		s, _ := NewStream(strings.NewReader(c.log), Config{Fields: map[string]string{"X-User": c.field}})
		s.Next()
		s.Next()
		format, warning := strings.Join(s.Formats(), "\n"), strings.Join(s.Warnings(), "\n")
		if format != c.format || !strings.Contains(warning, c.warning) || c.warning == "" && warning != "" {
			t.Errorf("%v\ngot %q, %q", c, format, warning)
		}
	}
}
