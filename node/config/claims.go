package config

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

// checkClaims checks the limits that use claims. cfg is nil without a jwt section.
func (r *reader) checkClaims(f *fileSchema, limits []crdt.Definition, cfg *JWT) {
	for i := range limits {
		d, pos := &limits[i], f.Limits[i].position
		if usesClaims(d) && cfg == nil {
			r.fail(pos, "limits[%d]: uses a claim, but no token can be verified; add a jwt section with issuer and audience", i)
		}
		for _, name := range claimsOf(d) {
			if nested := nestedReading(name); nested != "" {
				r.warn(pos, "limits[%d]: the claim %q is read as one name; use the JSON Pointer %s for a nested claim, or /%s if the name is meant", i, name, nested, pointerEscaper.Replace(name))
			}
		}
		// The later quotas of a chain have the key of the first, and no conditions.
		if slices.ContainsFunc(limits, func(first crdt.Definition) bool { return first.Then == d.Name && d.Name != "" }) {
			continue
		}
		if cfg == nil || !hasClaimKey(d) {
			continue
		}
		claim := claimText(keyClaims(d)[0])
		switch {
		case hasSeveralIssuers(cfg) && !namesIssuer(d):
			r.fail(pos, "limits[%d]: users of different issuers share a bucket if their claims are equal; add {claim: iss} to the key, and require the claim %s in when. "+
				"If they are the same users, keep the key, and use `when: {claim: {%[2]s: {matches: .}, iss: {matches: .}}}`", i, claim)
		case !slices.ContainsFunc(d.When, hasClaims) && !d.Shadow:
			r.fail(pos, "limits[%d]: a request without a valid token gets 400, after which clients do not refresh theirs; add `when: {claim: %s}`, or that field to each condition. "+
				"Limit the other requests by address, or deny them, with a limit that has unless: {claim: %[2]s}", i, claim)
		}
	}
}

// claimText returns a claim's name as a condition has it in YAML.
func claimText(name string) string {
	if headerName.MatchString(name) {
		return name
	}
	return strconv.Quote(name)
}

func hasClaims(c crdt.Condition) bool { return len(c.Claims) > 0 }

func hasClaimKey(d *crdt.Definition) bool { return len(keyClaims(d)) > 0 }

func usesClaims(d *crdt.Definition) bool { return len(claimsOf(d)) > 0 }

func keyClaims(d *crdt.Definition) (names []string) {
	for _, p := range keyParts(d) {
		if p.Source == key.Claim {
			names = append(names, p.Field)
		}
	}
	return names
}

// claimsOf returns the names of the claims in a limit's key and conditions, each once.
func claimsOf(d *crdt.Definition) []string {
	names := keyClaims(d)
	for _, c := range d.AllConditions() {
		for _, claim := range c.Claims {
			names = append(names, claim.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// hasSeveralIssuers reports whether the issuers differ by more than their scheme and a final slash,
// as the two spellings of Google's do.
func hasSeveralIssuers(cfg *JWT) bool {
	plain := func(issuer string) string { return strings.TrimSuffix(strings.TrimPrefix(issuer, "https://"), "/") }
	return slices.ContainsFunc(cfg.Issuers, func(issuer string) bool { return plain(issuer) != plain(cfg.Issuers[0]) })
}

// namesIssuer reports whether a limit has the issuer in its key, or lists issuers in each of its
// when conditions.
func namesIssuer(d *crdt.Definition) bool {
	isIssuer := func(name string) bool { return name == "iss" || name == "/iss" }
	acceptsAny := func(c crdt.Condition) bool {
		return !slices.ContainsFunc(c.Claims, func(claim crdt.HeaderCondition) bool {
			return isIssuer(claim.Name) && len(claim.Values)+len(claim.Expressions) > 0
		})
	}
	return slices.ContainsFunc(keyClaims(d), isIssuer) || len(d.When) > 0 && !slices.ContainsFunc(d.When, acceptsAny)
}

var pointerEscaper = strings.NewReplacer("~", "~0", "/", "~1")

// nestedReading returns the JSON Pointer that a claim's name would mean in other products, such as
// /a/b for a.b, $.a.b or a/b. It returns "" for a plain name, a pointer, and a name in a namespace,
// such as https://app.example/roles.
func nestedReading(name string) string {
	hasDot, hasSlash := strings.Contains(name, "."), strings.Contains(name, "/")
	if hasDot == hasSlash || strings.HasPrefix(name, "/") || strings.Contains(name, ":") {
		return ""
	}
	return "/" + strings.ReplaceAll(strings.TrimPrefix(name, "$."), ".", "/")
}

// claimSpec returns the part of a key setting that selects a claim. The name is escaped, because
// claim names may be URLs, which contain the separators of a key setting.
func (r *reader) claimSpec(name at[string], path string) string {
	if err := crdt.CheckClaim(name.value); name.good && err != nil {
		r.fail(name.pos, "%s.claim: invalid name %q; %v", path, name.value, err)
	}
	return "claim=" + strings.ReplaceAll(url.QueryEscape(name.value), "+", "%20")
}

// keyParts parses a limit's key setting.
func keyParts(d *crdt.Definition) []key.Part {
	_, places := d.KeyNames()
	return key.Parts(key.Parse(places))
}
