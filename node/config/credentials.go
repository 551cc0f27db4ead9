package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Bucket keys are replicated, stored and displayed, so a credential must be hashed before it becomes
// one. Only the name shows that a value may be a credential, and hashing restarts usage. So the file
// has to state hash for such a name. A name that is wrongly suspected costs one setting.

var (
	wordStart = regexp.MustCompile(`([a-z0-9])([A-Z])`)
	separator = regexp.MustCompile(`[^a-z0-9]+`)

	// credentialWords and harmlessWords match the lower-case words of a name, separated by spaces.
	// The second takes precedence.
	credentialWords = regexp.MustCompile(`token|secret|pass ?(w|phrase|code)|sess|jwt|bearer|credential|cookie|` +
		`auth($|[^o]|ori[sz])|oidc|saml|assertion|signature|hmac|[cx]srf|remember|logged ?in|` +
		`(api|access|private) ?(key|code)|key ?\d*$|` +
		`\b(pass|pwd?|psk|pat|sig|t?otp|pin|(\dp|[a-z])?sid)\b|^ (host|secure) `)
	harmlessWords = regexp.MustCompile(`assess|(idempotency|cache|partition|routing|shard|sort|public|socket|limit|bucket) ?key$|` +
		`\bauth(enticated| request)? (user|email|org|tenant|group|role|subject)(s| ?name| ?id| email)?$`)

	// plainEntry matches the names that Envoy and its examples give to arbitrary descriptor entries,
	// and those of the unit.
	plainEntry = regexp.MustCompile(`^(generic_|descriptor_)?key_?\d*$|tokens$`)
)

// IsCredentialName reports whether a header, cookie, query parameter or claim of this name probably
// holds a credential.
func IsCredentialName(name string) bool {
	words := separator.ReplaceAllString(strings.ToLower(wordStart.ReplaceAllString(name, "$1 $2")), " ")
	return credentialWords.MatchString(harmlessWords.ReplaceAllString(words, ""))
}

// HasCredential reports whether the values of the entry get their own buckets, and are probably
// credentials.
func (e *EnvoyEntry) HasCredential() bool {
	return e.Value == "" && !e.Shared && IsCredentialName(e.Key) && !plainEntry.MatchString(e.Key)
}

// requireHash reports a key source that may hold a credential, unless the file states hash.
func (r *reader) requireHash(k *keySchema, name at[string], path string) {
	last := name.value[strings.LastIndexByte(name.value, '/')+1:] // without a claim's namespace
	if name.good && !k.Hash.set && IsCredentialName(last) {
		r.fail(name.pos, "%s: %s appears to contain a credential, and bucket keys are replicated, stored and displayed; "+
			"add `hash: true`, which restarts existing usage, or `hash: false` to keep the values in clear text", path, name.value)
	}
}

// envoyCredentials reports the limits in whose keys a rule would put a credential, unless they state
// hash.
func (r *reader) envoyCredentials(f *fileSchema, in *envoyRuleSchema, rule *EnvoyRule, c *Config, path string) {
	applies := func(d crdt.Definition) bool { return d.Name == rule.Limit || slices.Contains(d.Groups, rule.Limit) }
	readsToken := c.JWT != nil && slices.ContainsFunc(c.Limits, func(d crdt.Definition) bool { return applies(d) && usesClaims(&d) })
	for _, e := range rule.Match {
		if !e.HasCredential() || readsToken && strings.EqualFold(e.Key, c.JWT.carrier()) { // the token is left out of keys
			continue
		}
		for i := range c.Limits {
			d := &c.Limits[i]
			if !applies(*d) {
				continue
			}
			parts := rule.partsWith(e.Key, d)
			if len(parts) > 0 && !slices.ContainsFunc(parts, func(part int) bool { return f.statesHash(i, part) }) {
				r.fail(in.Limit.pos, "%s.limit: the entry %s appears to contain a credential, and the bucket keys of %s are replicated, stored and displayed; "+
					"state hash in the key of that limit. If it has none, add `key: {header: key, hash: true}`, which restarts existing usage, "+
					"or `key: {header: key, hash: false}` to keep the values in clear text", path, e.Key, d.Name)
			}
		}
	}
}

// partsWith returns the indexes of the parts of a limit's key that may get the value of an entry.
func (r *EnvoyRule) partsWith(entry string, d *crdt.Definition) (indexes []int) {
	names, _ := d.KeyNames()
	parts := keyParts(d)
	isByName := hasClaimKey(d) || !slices.ContainsFunc(names, func(name string) bool {
		return !slices.ContainsFunc(r.Match, func(e EnvoyEntry) bool { return strings.EqualFold(e.Key, name) })
	})
	for i, name := range names {
		if parts[i].Source != key.Claim && (!isByName || strings.EqualFold(name, entry)) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// statesHash reports whether the file sets hash for a part of a limit's key.
func (f *fileSchema) statesHash(limit, part int) bool {
	sources := f.Limits[limit].Key
	if part >= len(sources) {
		return false
	}
	k := &sources[part]
	return k.Hash.set || slices.ContainsFunc(f.Keys, func(named entry[keySchema]) bool {
		return named.Name.value == keyword(k.Name).value && named.Value.Hash.set
	})
}
