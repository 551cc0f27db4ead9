package jwt

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/settings/jwks"
)

// leeway allows for a difference between the clocks of the issuer and the node.
const leeway = 60 * time.Second

// payload is the decoded claims of a token. Numbers keep their text, because a float64 would round
// large IDs.
type payload map[string]any

// lifetime is the interval in which a token is valid, in Unix seconds, including the leeway.
type lifetime struct{ from, until float64 }

func (l lifetime) resultAt(now time.Time) Result {
	switch seconds := float64(now.Unix()); {
	case seconds >= l.until:
		return Expired
	case seconds < l.from:
		return NotYetValid
	}
	return Valid
}

func (p payload) lifetime() (l lifetime, ok bool) {
	from, fromOK := p.seconds("nbf", math.Inf(-1))
	until, untilOK := p.seconds("exp", math.Inf(1))
	return lifetime{from - leeway.Seconds(), until + leeway.Seconds()}, fromOK && untilOK
}

func (p payload) seconds(name string, ifAbsent float64) (seconds float64, ok bool) {
	value, present := p[name]
	if !present {
		return ifAbsent, true
	}
	number, _ := value.(json.Number)
	seconds, err := number.Float64()
	return seconds, err == nil
}

// isFrom reports whether the token has an issuer of the config as its iss.
func (p payload) isFrom(issuer string) bool {
	actual, _ := p["iss"].(string)
	tenant, _ := p["tid"].(string)
	return actual == issuer || tenant != "" && actual == strings.Replace(issuer, jwks.TenantID, tenant, 1)
}

// isOfTenant reports whether the token's iss names a tenant, which must be in lower case, and its
// tid names no other.
func (p payload) isOfTenant(tenant string) bool {
	iss, _ := p["iss"].(string)
	tid, _ := p["tid"].(string)
	return (tid == "" || strings.EqualFold(tid, tenant)) && strings.Contains(strings.ToLower(iss)+"/", "/"+tenant+"/")
}

// mismatch says why the config does not accept a token's issuer or audience.
type mismatch struct {
	result Result
	text   string // names both values
}

// checkParties returns Valid if the config accepts the issuer and an audience.
func (p payload) checkParties(cfg *config.JWT) Result {
	isAccepted := func(audience string) bool { return slices.Contains(cfg.Audiences, audience) }
	switch {
	case len(cfg.Issuers) > 0 && !slices.ContainsFunc(cfg.Issuers, p.isFrom):
		return OtherIssuer
	case len(cfg.Audiences) > 0 && !slices.ContainsFunc(p.claim("aud").values, isAccepted):
		return OtherAudience
	}
	return Valid
}

// mismatch describes a result of checkParties. It returns nil for Valid.
func (p payload) mismatch(cfg *config.JWT, result Result) *mismatch {
	if result == Valid {
		return nil
	}
	claim := "iss"
	setting := "issuer"
	accepted := cfg.Issuers
	if result == OtherAudience {
		claim = "aud"
		setting = "audience"
		accepted = cfg.Audiences
	}
	actual := "missing"
	if values := p.claim(claim).values; values != nil {
		actual = fmt.Sprintf("%.200q", strings.Join(values, ", "))
	}
	text := fmt.Sprintf("%s is %s, but jwt.%s is %q", claim, actual, setting, strings.Join(accepted, ", "))
	if strings.Contains(text, jwks.TenantID) {
		text += ", in which " + jwks.TenantID + " must equal the claim tid"
	}
	return &mismatch{result, text}
}

// claim holds the values of one claim as strings. Objects, nulls and empty strings yield no value.
type claim struct {
	name   string
	values []string
	isList bool
}

func (p payload) claim(name string) claim {
	value := p.lookup(name)
	elements, isList := value.([]any)
	if !isList {
		elements = []any{value}
	}
	c := claim{name: name, isList: isList}
	for _, element := range elements {
		if text := textOf(element); text != "" {
			c.values = append(c.values, text)
		}
	}
	return c
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// lookup returns the value of a claim. A name that starts with a slash is a JSON Pointer (RFC
// 6901); any other name is literal.
func (p payload) lookup(name string) any {
	pointer, isPointer := strings.CutPrefix(name, "/")
	if !isPointer {
		return p[name]
	}
	var value any = map[string]any(p)
	for step := range strings.SplitSeq(pointer, "/") {
		value = child(value, pointerEscapes.Replace(step))
	}
	return value
}

func child(parent any, step string) any {
	switch parent := parent.(type) {
	case map[string]any:
		return parent[step]
	case []any:
		if i, err := strconv.ParseUint(step, 10, 16); err == nil && int(i) < len(parent) {
			return parent[i]
		}
	}
	return nil
}

func textOf(value any) string {
	switch value := value.(type) {
	case string:
		return value
	case json.Number:
		return value.String()
	case bool:
		return strconv.FormatBool(value)
	}
	return ""
}

// claims is a correctly signed token. It keeps only the claims that limits have asked for, because
// the whole payload would take several times the memory of the text.
type claims struct {
	token string
	lifetime
	foreign *mismatch // nil unless the token is for another issuer or audience
	cache   *cache    // the cache that accounts for this entry's memory

	found atomic.Pointer[[]claim] // replaced under cache.mu
	bytes int                     // guarded by cache.mu
}

func (c *claims) find(name string) claim {
	if found := c.found.Load(); found != nil {
		for _, known := range *found {
			if known.name == name {
				return known
			}
		}
	}
	t, _ := parse(c.token) // cannot fail, because the token was parsed when it was verified
	wanted := t.payload.claim(name)
	c.cache.remember(c, wanted)
	return wanted
}
