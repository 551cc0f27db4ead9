package ctl

import (
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/tools"
)

// The variables that hold tokens: not flags, as those are for all to see in ps.
const (
	adminEnv = "OPENCLAW_ADMIN_TOKEN"
	apiEnv   = "OPENCLAW_API_TOKEN"
	readEnv  = "OPENCLAW_READ_TOKEN"
)

// token is what a call shows of us, and where it is from.
type token struct{ text, from string }

// tokens are read once. Without one, text is "", and from a file that is not ours to read, if any.
type tokens struct{ operator, api, read token }

// findTokens looks for those of the node at base. dir is --data-dir.
//
// A file that nobody named is of a node on this machine: its token goes to no other.
func findTokens(dir, base string) (t tokens) {
	t.api, t.read = fromEnv(apiEnv), fromEnv(readEnv)
	if t.operator = fromEnv(adminEnv); t.operator.text != "" {
		return t
	}
	dirs := []string{dir}
	if dir == "" {
		if dirs = nil; onThisMachine(base) {
			dirs = usualDataDirs
		}
	}
	for _, dir := range dirs {
		path := filepath.Join(dir, "operator.token")
		text, err := config.ReadFile(path)
		if own := strings.TrimSpace(string(text)); err == nil && own != "" {
			t.operator = token{own, path}
			return t
		}
		if errors.Is(err, fs.ErrPermission) {
			t.operator.from = path
		}
	}
	return t
}

// avoidRotation replaces the variables that hold two tokens with the operator.token of the local
// node in dir. Otherwise a command in the node's environment would count as a caller of the old token.
func (t *tokens) avoidRotation(dir string) {
	path := filepath.Join(dir, "operator.token")
	text, _ := config.ReadFile(path) // without it, the variables stay in use
	own := token{strings.TrimSpace(string(text)), path}
	for _, used := range []*token{&t.operator, &t.api, &t.read} {
		if own.text != "" && strings.Contains(os.Getenv(used.from), ",") {
			*used = own
		}
	}
}

// fromEnv takes the first of two: a node may have the same variable, with the next one in it, too.
func fromEnv(name string) token {
	text, _, _ := strings.Cut(os.Getenv(name), ",")
	return token{strings.TrimSpace(text), name}
}

func onThisMachine(base string) bool {
	u, err := url.Parse(base)
	return err == nil && tools.IsLoopback(u.Host)
}

// operators tells whether a call is the operator's alone.
func operators(method, path string) bool {
	route, _, _ := strings.Cut(path, "?")
	removesRatings := method == http.MethodDelete && strings.HasPrefix(route, "/v1/ratings")
	return removesRatings || strings.HasPrefix(route, "/-/") || slices.Contains([]string{"/v1/top", "/v1/denials", "/v1/bans"}, route)
}

// of is the token for a call. The operator may do everything: for want of another, his will do.
func (t *tokens) of(method, path string) token {
	switch {
	case operators(method, path):
		return t.operator
	case t.api.text != "":
		return t.api
	case method == http.MethodGet && t.read.text != "":
		return t.read
	}
	return t.operator
}

// advice is for whom a node has refused for want of the right token.
func (t *tokens) advice(method, path string) string {
	switch shown := t.of(method, path); {
	case shown.text != "" && strings.HasSuffix(shown.from, "operator.token"):
		return "The node rejected the token in " + shown.from + ". Set --data-dir to this node's data directory"
	case shown.text != "":
		return "The node rejected the token in " + shown.from + ". Correct it, or unset it to use the operator token from --data-dir"
	case strings.HasSuffix(shown.from, "operator.token"):
		return "Permission to read " + shown.from + " was denied. Run this command as the node's user or as root"
	case operators(method, path):
		return "Set " + adminEnv + " to the operator token, or set --data-dir to the node's data directory"
	}
	return "Set " + apiEnv + " to the API token"
}
