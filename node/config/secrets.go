package config

import (
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"regexp"
	"strings"
)

// Secret is a string that is hidden in logs and errors.
type Secret string

func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return "[hidden]"
}

// GoString and LogValue hide the secret from the %#v verb and from slog.
func (s Secret) GoString() string     { return s.String() }
func (s Secret) LogValue() slog.Value { return slog.StringValue(s.String()) }

var variable = regexp.MustCompile(`\$\{([A-Za-z_][A-Za-z0-9_]*)\}`)

// env returns the value of an environment variable, without the surrounding quotes and the Windows
// line ending that docker's --env-file keeps.
func env(name string) string {
	value := strings.TrimRight(os.Getenv(name), "\r\n")
	if n := len(value); n > 1 && value[0] == value[n-1] && strings.ContainsRune(`"'`, rune(value[0])) {
		return value[1 : n-1]
	}
	return value
}

// expand replaces each ${NAME} in text with the value of that environment variable, so that
// passwords need not be in the file. If the reference is the whole text, the value is inserted
// unchanged. Otherwise it is escaped for use in a URL.
func expand(text string) (string, error) {
	var missing []string
	out := variable.ReplaceAllStringFunc(text, func(ref string) string {
		value := env(ref[2 : len(ref)-1])
		switch {
		case value == "":
			missing = append(missing, ref[2:len(ref)-1])
		case ref != text:
			value = strings.ReplaceAll(url.QueryEscape(value), "+", "%20")
		}
		return value
	})
	if len(missing) > 0 {
		return "", fmt.Errorf("environment variable %s is empty or not set; set it, or delete the reference from the URL", strings.Join(missing, ", "))
	}
	return out, nil
}

// skips reports whether a value refers to an environment variable that this reader does not read.
func (r *reader) skips(a at[string]) bool { return r.noSecrets && variable.MatchString(a.value) }

// exposed warns of keys and passwords in a file that every user of the machine can read or change.
func (r *reader) exposed(f *fileSchema) {
	info, err := os.Stat(r.file)
	if err != nil || info.Mode().Perm()&0o006 == 0 {
		return
	}
	may := "read"
	if info.Mode().Perm()&0o002 != 0 {
		may = "change"
	}
	warn := func(a at[string], what string) {
		r.warn(a.pos, "%s: contains a secret, and every user on this host can %s the file; run chmod o= %s", what, may, r.file)
	}
	for _, key := range f.Gossip.Keys {
		if key.good && !strings.Contains(key.value, "${") {
			warn(key, "gossip.keys")
			break
		}
	}
	if f.Webhook != nil && strings.Contains(f.Webhook.URL.value, "@") && !strings.Contains(f.Webhook.URL.value, "${") {
		warn(f.Webhook.URL, "webhook.url")
	}
	if f.Persist != nil && f.Persist.Redis != nil {
		if url := f.Persist.Redis.URL; url.good && passwordInURL.MatchString(url.value) && !strings.Contains(url.value, "${") {
			warn(url, "persist.redis.url")
		}
	}
}

var passwordInURL = regexp.MustCompile(`://[^@]*:.*@`)

// api reads the api section, which configures authentication. The tokens themselves are read only
// when a node starts (see access.New), so that a file can be validated without them.
func (r *reader) api(f *fileSchema, c *Config) {
	a := &f.API
	if a.TokenEnv.good && a.TokenEnv.value == "" {
		r.fail(a.TokenEnv.pos, "api.token_env: empty; use the name of the environment variable that holds the API token, such as `OPENCLAW_API_TOKEN`")
	}
	if a.ReadTokenEnv.good && a.ReadTokenEnv.value == "" {
		r.fail(a.ReadTokenEnv.pos, "api.read_token_env: empty; use the name of the environment variable that holds the read-only token, such as `OPENCLAW_READ_TOKEN`")
	}
	c.APIReadTokenEnv = a.ReadTokenEnv.or("")
	c.APITokenEnv, c.APIRequireToken = a.TokenEnv.or(""), a.RequireToken.or(false)
	c.APIAllowAnonymous = a.RequireToken.set && !c.APIRequireToken
	if !c.APIRequireToken {
		return
	}
	if !a.TokenEnv.set {
		r.fail(a.RequireToken.pos, "api.require_token: requires an API token; add `token_env: OPENCLAW_API_TOKEN` under api, and set that environment variable")
	}
	if c.JWT != nil && c.JWT.VerifiedByGateway && c.JWT.carrier() == "authorization" {
		r.warn(a.RequireToken.pos, "api.require_token: checks read the client's JWT from X-Client-Authorization, which your gateway does not verify; "+
			"make the proxy overwrite that header, as the #token lines of the shipped files do, and then set jwt.header: X-Client-Authorization")
	}
}
