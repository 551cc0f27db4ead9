package access

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/diagnostics/tokenuse"
)

// tokenSet holds the digests of the tokens that are valid for one purpose: comparing digests tells
// no length.
type tokenSet []validToken

type validToken struct {
	digest digest
	usage  *tokenuse.Usage // nil unless its variable holds two tokens
}

// digest is a token in a fixed size: its length and its padded text, or 255 and the hash of a token that does not fit.
type digest [1 + 64]byte

func digestOf(token string) (d digest) {
	if len(token) < len(d) {
		d[0] = byte(copy(d[1:], token))
		return d
	}
	sum := sha256.Sum256([]byte(token))
	d[0] = 255
	copy(d[1:], sum[:])
	return d
}

// find returns the matching token, or nil. It compares all of them, in constant time.
func (t tokenSet) find(token digest) *validToken {
	found := -1
	for i := range t {
		found = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(token[:], t[i].digest[:]), i, found)
	}
	if found < 0 {
		return nil
	}
	return &t[found]
}

// accepts reports whether a token is valid, and counts the request if it is.
func (t tokenSet) accepts(token digest) bool {
	found := t.find(token)
	if found != nil {
		found.usage.Count()
	}
	return found != nil
}

// bearer is the digest of the token in a header Authorization. That of no token is no valid one's.
func bearer(authorization string) digest {
	scheme, token, _ := strings.Cut(authorization, " ")
	if !strings.EqualFold(scheme, "Bearer") {
		token = ""
	}
	return digestOf(bare(token))
}

// bare is a token without the quotes that docker's --env-file leaves around it. The node may have its token so, the client, or both.
func bare(token string) string { return strings.Trim(strings.TrimSpace(token), `"'`) }

// goodToken is what a header can carry and nobody guesses.
var goodToken = regexp.MustCompile(`^[!-+\--~]{16,}$`)

// plainlyAName matches names of variables that cannot be mistaken for a token: those that are too short for one, and capital words with underscores.
var plainlyAName = regexp.MustCompile(`^([A-Z_]{1,15}|[A-Z]+[0-9]?(_[A-Z]*[0-9]?)+)$`)

// New reads the tokens. Without a data directory that can be written to there is no
// operator.token; the node serves all the same.
func New(c *config.Config, log *slog.Logger) (*Gate, error) {
	g := &Gate{Free: Open, clientsIn: c.APITokenEnv, readersIn: c.APIReadTokenEnv, log: log, said: rate.Sometimes{Interval: time.Minute}}
	if err := g.read(c); err != nil {
		return nil, err
	}
	g.track("api", c.APITokenEnv, g.clients)
	g.track("read", c.APIReadTokenEnv, g.readers)
	g.track("operator", c.AdminTokenEnv, g.operators)
	if c.APIRequireToken {
		g.Free = Always
	}
	var places []string
	if path := c.DataFile("operator.token"); path != "" {
		if token, err := operatorToken(path, log); err != nil {
			log.Warn("cannot write operator.token; operators can authenticate only through admin.token_env", "err", err)
		} else {
			g.operators = append(g.operators, validToken{digest: digestOf(token)})
			places = append(places, path)
		}
	}
	if c.AdminTokenEnv != "" {
		places = append(places, "the node's environment variable "+c.AdminTokenEnv)
	}
	g.operatorsIn = strings.Join(places, " or in ")
	return g, nil
}

// track records the use of a variable's tokens if there are two.
func (g *Gate) track(kind, variable string, tokens tokenSet) {
	if len(tokens) == 2 {
		tokens[0].usage, tokens[1].usage = g.Uses.Add(kind, variable)
	}
}

// Check tells what is wrong with the tokens that a config names.
func Check(c *config.Config) error {
	return new(Gate).read(c)
}

// read reads the tokens that a config names.
func (g *Gate) read(c *config.Config) (err error) {
	if g.clients, err = envTokens("api.token_env", c.APITokenEnv); err != nil {
		return err
	}
	if g.readers, err = envTokens("api.read_token_env", c.APIReadTokenEnv); err != nil {
		return err
	}
	if g.operators, err = envTokens("admin.token_env", c.AdminTokenEnv); err != nil {
		return err
	}
	for _, pair := range []struct {
		one, other        tokenSet
		oneIn, otherIn    string
		weak, couldAsWell string
	}{
		{g.clients, g.operators, c.APITokenEnv, c.AdminTokenEnv, "use the API", "operate the node"},
		{g.readers, g.operators, c.APIReadTokenEnv, c.AdminTokenEnv, "read usage", "operate the node"},
		{g.readers, g.clients, c.APIReadTokenEnv, c.APITokenEnv, "read usage", "change usage"},
	} {
		if slices.ContainsFunc(pair.one, func(t validToken) bool { return pair.other.find(t.digest) != nil }) {
			return fmt.Errorf("%s and %s contain the same token, so anyone allowed to %s could also %s; use different tokens", pair.oneIn, pair.otherIn, pair.weak, pair.couldAsWell)
		}
	}
	return nil
}

// envTokens reads one or two tokens, separated by a comma, from a variable: two are valid while
// one takes the other's place. setting is where the config names the variable.
func envTokens(setting, env string) (all tokenSet, err error) {
	if env == "" {
		return nil, nil
	}
	text, set := os.LookupEnv(env)
	if !set && plainlyAName.MatchString(env) {
		return nil, fmt.Errorf("%s refers to an environment variable that is not set; set %s to the token", setting, env)
	}
	if !set { // perhaps it is the token itself: do not repeat it
		return nil, fmt.Errorf("%s refers to an environment variable that is not set; it must be the name of a variable that contains the token, such as OPENCLAW_API_TOKEN", setting)
	}
	for _, token := range strings.Split(text, ",") {
		token = bare(token)
		if !goodToken.MatchString(token) || len(all) == 2 {
			return nil, fmt.Errorf("%s: %s does not contain a valid token; expected at least 16 printable ASCII characters without spaces (generate one with `openssl rand -hex 32`), "+
				"or two such tokens separated by a comma", setting, env)
		}
		all = append(all, validToken{digest: digestOf(token)})
	}
	return all, nil
}

// operatorToken reads the token in path. If there is none, or all users of this machine can read
// it, or a full disk cut it short, a new one takes its place.
func operatorToken(path string, log *slog.Logger) (string, error) {
	info, err := os.Stat(path)
	if err == nil && info.Mode().IsRegular() { // a pipe would be read for ever
		text, err := config.ReadFile(path)
		token, open := bare(string(text)), info.Mode().Perm()&0o007 != 0
		switch good := goodToken.MatchString(token); {
		case err == nil && good && !open:
			return token, nil
		case good && open:
			log.Warn("operator.token was world-readable and has been replaced with a new token", "file", path)
		case len(text) > 0:
			log.Warn("operator.token was invalid and has been replaced with a new token; a token is one line of at least 16 printable ASCII characters without spaces or commas", "file", path)
		}
	}
	os.Remove(path) // so that the new one has the mode that we give it
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return "", err
	}
	token := rand.Text()
	_, err = f.WriteString(token + "\n")
	return token, errors.Join(err, f.Close())
}
