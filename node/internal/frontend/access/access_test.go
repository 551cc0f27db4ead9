package access

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
)

const clients, operators = "clients-0123456789", "operators-0123456789"

func withTokens(t *testing.T) *config.Config {
	t.Setenv("TEST_API_TOKEN", clients)
	t.Setenv("TEST_ADMIN_TOKEN", operators)
	return &config.Config{DataDir: t.TempDir(), APITokenEnv: "TEST_API_TOKEN", AdminTokenEnv: "TEST_ADMIN_TOKEN"}
}

func newGate(t *testing.T, c *config.Config) *Gate {
	t.Helper()
	g, err := New(c, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// With api.require_token, each take looks at one.
func TestATokenIsComparedWithoutAllocating(t *testing.T) {
	c := withTokens(t)
	c.APIRequireToken = true
	t.Setenv("TEST_API_TOKEN", clients+","+clients+"-next")
	g := newGate(t, c)
	if n := testing.AllocsPerRun(100, func() {
		if g.admit(Open, false, "Bearer "+clients) != nil {
			t.Fatal("refused")
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// Without api.require_token, a token still makes a proxy trusted, and a request not anonymous.
func TestAnOptionalTokenIsUsedToo(t *testing.T) {
	c := withTokens(t)
	t.Setenv("TEST_API_TOKEN", clients+","+clients+"-next")
	g := newGate(t, c)
	g.IsAPIToken("Bearer " + clients)
	if idle := g.Uses.Rotations()[0].IdleMS; idle[0] == nil || idle[1] != nil {
		t.Errorf("after a check: %v", idle)
	}
	g.Credential("Bearer " + clients + "-next")
	if idle := g.Uses.Rotations()[0].IdleMS; idle[1] == nil {
		t.Errorf("after a take with an idempotency key: %v", idle)
	}
}

func TestTokensThatCanBeGuessedAreRefusedAtTheStart(t *testing.T) {
	c := withTokens(t)
	for _, text := range []string{"", "short", "fifteen-letters", clients + ",", clients + ",short", "with spaces in it, and more", clients + "\n,\n", clients + "," + clients + "," + clients} {
		for _, name := range []string{"TEST_API_TOKEN", "TEST_ADMIN_TOKEN"} {
			t.Run(name+"="+text, func(t *testing.T) {
				t.Setenv(name, text)
				if _, err := New(c, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "openssl rand") || text != "" && strings.Contains(err.Error(), text) {
					t.Error(err)
				}
			})
		}
	}
	t.Setenv("TEST_API_TOKEN", operators)
	if _, err := New(c, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "the same token") {
		t.Errorf("one token for clients and operators: %v", err)
	}
}

// The token outlives a restart. What others on this machine can read, or a full disk cut short, is
// replaced.
func TestTheOperatorsTokenIsSecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "operator.token")
	token := func() string {
		t.Helper()
		token, err := operatorToken(path, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
			t.Error(info, err)
		}
		return token
	}
	first := token()
	if token() != first {
		t.Error("another token after a restart")
	}
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	second := token()
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if third := token(); second == first || third == second || len(third) < 16 {
		t.Errorf("%q, %q, %q", first, second, third)
	}
}

// docker's --env-file keeps quotes, and Windows' editor adds a mark. Clients may send the token with the quotes or without them.
func TestATokenIsTheSameHoweverItWasSaved(t *testing.T) {
	c := withTokens(t)
	for _, saved := range []string{`"` + clients + `"`, "'" + clients + "'", " " + clients + "\r\n", `"next-0123456789ab,` + clients + `"`} {
		t.Setenv("TEST_API_TOKEN", saved)
		g := newGate(t, c)
		for _, sent := range []string{clients, `"` + clients + `"`} {
			if refused := g.admit(Authorized, false, "Bearer "+sent); refused != nil {
				t.Errorf("saved as %q, sent as %q: %v", saved, sent, refused)
			}
		}
	}
	path := c.DataFile("operator.token")
	for saved, kept := range map[string]bool{
		"\ufeff" + operators + "\r\n": true, "\"" + operators + "\"": true, "\xff\xfe" + strings.Join(strings.Split(operators, ""), "\x00") + "\x00": true,
		operators + ", and another one": false,
	} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		token, err := operatorToken(path, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil || (token == operators) != kept || strings.Contains(log.String(), "has been replaced with a new token") == kept {
			t.Errorf("%q: %q %v %s", saved, token, err, &log)
		}
	}
}

func TestOnlyTheWholeTokenMatches(t *testing.T) {
	for _, length := range []int{16, 63, 64, 65, 255, 300} {
		token := strings.Repeat("a", length)
		set := tokenSet{{digest: digestOf(token)}}
		for _, sent := range []string{token, "", token[1:], token + "a", token + "\x00", token[1:] + "b"} {
			if got := set.accepts(bearer("Bearer " + sent)); got != (sent == token) {
				t.Errorf("a token of %d bytes matches %q: %v", length, sent, got)
			}
		}
	}
}
