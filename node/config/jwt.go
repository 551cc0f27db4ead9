package config

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/settings/jwks"
)

// JWT configures the verification of JSON Web Tokens, whose claims can be used in keys and
// conditions. Without any source of keys or VerifiedByGateway, the keys of each of Issuers are
// found by OpenID discovery.
type JWT struct {
	KeysURL  Secret   // the URL of a JSON Web Key Set, which may contain a credential; "" if there is none
	KeysFile string   // the path of a JSON Web Key Set; "" if there is none
	Secrets  []Secret // the keys for HMAC signatures

	Issuers   []string // accepted values of iss; none: any
	Audiences []string // accepted values of aud; none: any

	Header string // the header that carries the token; "" means Authorization
	Cookie string // the cookie that carries the token, instead of a header

	VerifiedByGateway bool // signatures are not checked, so no keys are needed
}

// jwt reads the section jwt, and checks that the limits which use claims have it. It never calls
// the issuer.
func (r *reader) jwt(f *fileSchema, limits []crdt.Definition) *JWT {
	section := f.JWT
	if section == nil {
		r.checkClaims(f, limits, nil)
		return nil
	}
	cfg := &JWT{
		KeysURL: r.keysURL(section), KeysFile: r.keysFile(section.KeysFile), Secrets: r.jwtSecrets(section.SecretEnv),
		Issuers: r.accepted(section.Issuer, section.position, "jwt.issuer"), Audiences: r.accepted(section.Audience, section.position, "jwt.audience"),
		Header: section.Header.or(""), Cookie: section.Cookie.or(""), VerifiedByGateway: section.VerifiedBy.good,
	}
	r.checkKeySources(section)
	r.checkAudience(section)
	r.checkIssuers(section)
	r.checkCarrier(section)
	r.checkClaims(f, limits, cfg)
	return cfg
}

func (s *jwtSchema) hasKeys() bool { return s.KeysURL.set || s.KeysFile.set || s.SecretEnv.set }

func (s *jwtSchema) usesDiscovery() bool { return s.Issuer != nil && !s.hasKeys() && !s.VerifiedBy.set }

func (r *reader) checkAudience(section *jwtSchema) {
	const missing = "jwt.audience: missing, so tokens that the issuer signs for other applications count; " +
		"add the value of aud in your tokens, such as `audience: api`, or `any_audience: true` if they have none"
	hasAudience, acceptsAny := section.Audience != nil, section.AnyAudience.or(false)
	switch {
	case hasAudience && acceptsAny:
		r.fail(section.AnyAudience.pos, "jwt.any_audience: contradicts audience; remove it")
	case hasAudience || acceptsAny:
	case section.usesDiscovery() || section.KeysURL.set:
		r.fail(section.position, missing)
	}
}

func (r *reader) checkKeySources(section *jwtSchema) {
	switch by := section.VerifiedBy; {
	case by.set && section.hasKeys():
		r.fail(by.pos, "jwt.verified_by: skips signatures, so the keys would not be used; remove it")
	case by.good:
		r.warn(by.pos, "jwt.verified_by: signatures are not checked, so any client that bypasses your gateway can spend any user's limits")
	case !by.set && !section.hasKeys() && section.Issuer == nil:
		r.fail(section.position, "jwt: has no keys; add issuer and audience for OpenID discovery, or else jwks_url, jwks_file or secret_env")
	}
}

// sharedEndpoint matches the URLs at which the users of all tenants of Microsoft Entra ID sign in.
var sharedEndpoint = regexp.MustCompile(`(microsoftonline\.\w+/(common|organizations|consumers)\b|/(common|organizations|consumers)/v2\.0)`)

// checkIssuers reports issuers that discovery cannot use, and those that no token has.
func (r *reader) checkIssuers(section *jwtSchema) {
	for _, issuer := range section.Issuer {
		base, _, isDocument := strings.Cut(issuer.value, "/.well-known/")
		text := strings.Replace(issuer.value, jwks.TenantID, "tenant", 1)
		switch {
		case !issuer.good || text == "" || anyVariable.MatchString(text): // reported by accepted
		case isDocument:
			r.fail(issuer.pos, "jwt.issuer: is the URL of a document; use the value of iss in your tokens, such as %q", base)
		case strings.ContainsAny(text, "{}"):
			r.fail(issuer.pos, "jwt.issuer: has an unknown placeholder; use the value of iss in your tokens, with %s for any tenant of Microsoft Entra ID", jwks.TenantID)
		case sharedEndpoint.MatchString(text):
			r.fail(issuer.pos, "jwt.issuer: Microsoft Entra ID puts the user's tenant into iss; replace common, organizations or consumers with your tenant's ID, or with %s for any tenant", jwks.TenantID)
		case section.usesDiscovery() && (!jwks.IsSecureURL(text) || strings.ContainsAny(text, "?#@ ")):
			r.fail(issuer.pos, "jwt.issuer: OpenID discovery needs an HTTPS URL without a query, such as `\"https://id.example/\"`; for any other issuer, add jwks_url, jwks_file or secret_env")
		}
	}
}

func (r *reader) checkCarrier(section *jwtSchema) {
	switch header, cookie := section.Header, section.Cookie; {
	case header.set && cookie.set:
		r.fail(cookie.pos, "jwt.cookie: the token is either in a header or in a cookie; remove it")
	case header.good && !headerName.MatchString(header.value):
		r.fail(header.pos, "jwt.header: invalid header name; use 1 to 64 letters, digits, dashes or underscores, such as `Authorization`")
	case header.good:
		r.forwardedHeader(header.pos, header.value, "jwt.header")
	case cookie.good && !parameterName.MatchString(cookie.value):
		r.fail(cookie.pos, "jwt.cookie: invalid name; use 1 to 64 letters, digits, dashes, underscores, dots or brackets, such as `session`")
	}
}

func (r *reader) keysURL(section *jwtSchema) Secret {
	given := section.KeysURL
	if !given.good {
		return ""
	}
	text, err := expand(given.value)
	switch {
	case r.skips(given):
		text = ""
	case err != nil:
		r.fail(given.pos, "jwt.jwks_url: %v", err)
		return ""
	case !jwks.IsSecureURL(text):
		r.fail(given.pos, "jwt.jwks_url: must be an HTTPS URL, unless its host is loopback; use one such as `\"https://id.example/.well-known/jwks.json\"`")
	}
	if section.Issuer == nil {
		r.fail(section.position, "jwt.issuer: missing, but some providers sign for all their tenants with one key; add the value of iss in your tokens, such as `issuer: \"https://id.example/\"`")
	}
	return Secret(text)
}

func (r *reader) keysFile(given at[string]) string {
	if !given.good || r.noSecrets {
		return ""
	}
	path := given.value
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(r.file), path)
	}
	text, err := ReadFile(path)
	if err == nil {
		_, err = jwks.Parse(text, jwks.FromFile)
	}
	if err != nil {
		r.fail(given.pos, "jwt.jwks_file: %v; name a file with the issuer's JSON Web Key Set", reasonOnly(err))
	}
	return path
}

func (r *reader) jwtSecrets(name at[string]) (secrets []Secret) {
	if !name.good || r.noSecrets && variableName.MatchString(name.value) {
		return nil
	}
	// The messages do not quote the setting: a user may have written the secret itself there, and
	// it can look like a variable name.
	value := env(name.value)
	if !variableName.MatchString(name.value) || value == "" {
		r.fail(name.pos, "jwt.secret_env: this environment variable is empty or not set; name the one that holds the secret, and keep the secret itself out of the file")
		return nil
	}
	for secret := range strings.SplitSeq(value, ",") {
		secrets = append(secrets, Secret(strings.TrimSpace(secret)))
	}
	if len(secrets) > 2 || slices.ContainsFunc(secrets, func(s Secret) bool { return len(s) < jwks.MinSecret }) {
		r.fail(name.pos, "jwt.secret_env: environment variable %s is invalid; set it to one secret of at least %d bytes, or to two separated by a comma", name.value, jwks.MinSecret)
	}
	return secrets
}

// anyVariable matches a variable in the syntax of a shell or of Kubernetes.
var anyVariable = regexp.MustCompile(`\$\{|\$\(\w+\)|(^|/)\$\w+`)

var comma = regexp.MustCompile(`\s*,\s*`)

// accepted reads the values of issuer or audience. An empty setting is an error, because it would
// accept every token.
func (r *reader) accepted(list oneOrMore[at[string]], section position, path string) (values []string) {
	for _, a := range list {
		if a.good && a.value != "" {
			values = append(values, a.value)
		}
		isList := strings.Contains(a.value, ",") && !strings.Contains(a.value, "=") // a distinguished name has both
		isRepeated := slices.ContainsFunc(list, func(other at[string]) bool { return other.value == a.value && other.pos != a.pos })
		switch {
		case !a.good:
		case anyVariable.MatchString(a.value):
			r.fail(a.pos, "%s: %q is compared exactly as written, and variables are not expanded; write the value that your tokens have", path, a.value)
		case isList && !isRepeated:
			r.fail(a.pos, "%s: %q is compared exactly as written; for several values, write `[%s]`. If the comma is part of the value, write it twice: `[%[2]q, %[2]q]`",
				path, a.value, `"`+comma.ReplaceAllString(a.value, `", "`)+`"`)
		}
	}
	_, isEmpty := r.empty[path]
	if isEmpty || list != nil && (len(list) == 0 || len(values) < len(list)) {
		r.fail(section, "%s: empty; set it to the value in your tokens", path)
	}
	return values
}

// carrier returns the header that has the token, in lower case.
func (j *JWT) carrier() string {
	switch {
	case j.Cookie != "":
		return "cookie"
	case j.Header != "":
		return strings.ToLower(j.Header)
	}
	return "authorization"
}
