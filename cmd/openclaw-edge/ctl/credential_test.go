package ctl

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/testnet/seeds"
)

// credentials lists the tokens from weakest to strongest.
var credentials = []struct{ name, env, token string }{
	{"no", "", ""},
	{"read", readEnv, "readers-0123456789"},
	{"API", apiEnv, "clients-0123456789"},
	{"operator", adminEnv, "operators-0123456789"},
}

// For each command, the help and the guides state the weakest token that a node accepts. The test
// covers both the route's requirement and the command's choice of a token.
func TestStatedCredentialsAreTrue(t *testing.T) {
	seeds.SkipSlow(t)
	guides, err := filepath.Glob("../docs/guides/*.md")
	if err != nil {
		t.Fatal(err)
	}
	stated := statedInHelp(t, Program())
	row := regexp.MustCompile("(?m)^\\| [^|]+ \\| `([^`]+)` \\| [^|]+ \\| (Read|API|Operator) token")
	inHelp := len(stated)
	for _, guide := range guides {
		text, err := os.ReadFile(guide)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range row.FindAllStringSubmatch(string(text), -1) {
			stated = append(stated, statement{guide, argsOf(m[1]), m[2]})
		}
	}
	if inHelp < 40 || len(stated) == inHelp {
		t.Fatalf("found only %d statements in the help and %d in the guides", inHelp, len(stated)-inHelp)
	}
	weakest := startGuardedNode(t)
	for _, s := range stated {
		if got := weakest(s.args); !strings.EqualFold(got, s.credential) {
			t.Errorf("%s: %q needs %s token, but %s token is stated", s.where, s.args, got, s.credential)
		}
	}
}

// statement says that a command line needs a credential.
type statement struct {
	where      string
	args       []string
	credential string
}

// argsOf splits a command line. It drops --addr, so that an example reaches only the test's own node.
func argsOf(line string) []string {
	line = regexp.MustCompile(`--addr[ =]+\S+`).ReplaceAllString(line, "")
	args := regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`).FindAllString(line, -1)
	for i := range args {
		args[i] = strings.Trim(args[i], `"'`)
	}
	return args
}

// statedInHelp returns a statement for each example of a command and its subcommands. A requirement
// in a flag's help takes precedence over the command's.
func statedInHelp(t *testing.T, c *cli.Command) (all []statement) {
	for _, sub := range c.Commands {
		all = append(all, statedInHelp(t, sub)...)
	}
	if len(c.Commands) > 0 {
		return all
	}
	requires := regexp.MustCompile(`Requires [^.]*?the (read|API|operator) token( if the node sets api.require_token)?`)
	for _, example := range regexp.MustCompile(`(?m)^[^#\n]*?openclaw-edge ([^|<>)\n]*)`).FindAllStringSubmatch(c.Examples(), -1) {
		s, help := statement{c.Path() + " --help", argsOf(example[1]), "no"}, c.Details()
		for _, f := range c.Flags {
			if slices.Contains(s.args, "--"+f.Name) {
				help = f.Help + help
			}
		}
		if m := requires.FindStringSubmatch(help); m != nil && m[2] == "" {
			s.credential = m[1]
		}
		all = append(all, s)
	}
	return all
}

// startGuardedNode starts a node that has all three tokens. It returns a function that finds the
// weakest credential for a command line.
func startGuardedNode(t *testing.T) func(args []string) string {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("EDGE_READ_TOKEN", credentials[1].token)
	t.Setenv("OPENCLAW_DATA_DIR", t.TempDir()) // without an operator.token
	config := oneLimit + "api: {token_env: EDGE_API_TOKEN, read_token_env: EDGE_READ_TOKEN}\nadmin: {token_env: EDGE_TOKEN}\n"
	for name, text := range map[string]string{"edge.yaml": config, "edge.backup": "", "customers.csv": "", "plans.csv": "", "votes.csv": ""} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	_, at, _ := startNode(t, dir)
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: at.HTTP})

	// accepted runs a command up to its first response, as some run until they are interrupted.
	accepted := func(args []string) bool {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		status := make(chan int, 1)
		proxy := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			w := httptest.NewRecorder()
			node.ServeHTTP(w, r)
			select {
			case status <- w.Code:
			default:
			}
			interrupt()
		}))
		defer proxy.Close()
		if run(ctx, append([]string{"--addr", proxy.URL}, args...), io.Discard, io.Discard) == exitUsage {
			t.Errorf("%q is invalid", args)
		}
		return len(status) == 0 || <-status != http.StatusUnauthorized
	}
	return func(args []string) string {
		for _, sent := range credentials {
			for _, c := range credentials[1:] {
				t.Setenv(c.env, "")
			}
			if sent.env != "" {
				t.Setenv(sent.env, sent.token)
			}
			if accepted(args) {
				return sent.name
			}
		}
		return "an unknown"
	}
}

func TestActorIsSentAsText(t *testing.T) {
	actor := make(chan string, 1)
	node := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { actor <- r.Header.Get("X-Actor") }))
	defer node.Close()
	run(t.Context(), []string{"topup", "daily", "acme", "--tokens=5", "--id=inv-7", "--actor=José 100%", "--addr", node.URL, "--data-dir", t.TempDir()}, io.Discard, io.Discard)
	if len(actor) == 0 || <-actor != "Jos%C3%A9%20100%25" {
		t.Error("the request lacks the percent-encoded actor")
	}
}
