package token

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/config"
)

// leeway allows for a difference between the clocks of the issuer and the node.
const leeway = 60 * time.Second

// payload is the decoded claims of a token. Numbers keep their text, because a float64 would round large IDs.
type payload map[string]any

// decodePayload decodes the payload, which is the middle part of a token. It does not verify the token.
func decodePayload(token string) (p payload, ok bool) {
	_, rest, _ := strings.Cut(token, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	text, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		return nil, false
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&p)
	return p, err == nil && p != nil
}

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

// checkParties returns Valid if the config accepts the issuer and an audience.
func (p payload) checkParties(cfg *config.JWT) Result {
	issuer, _ := p["iss"].(string)
	isAccepted := func(audience string) bool { return slices.Contains(cfg.Audiences, audience) }
	switch {
	case len(cfg.Issuers) > 0 && !slices.Contains(cfg.Issuers, issuer):
		return OtherIssuer
	case len(cfg.Audiences) > 0 && !slices.ContainsFunc(p.claim("aud").values, isAccepted):
		return OtherAudience
	}
	return Valid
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

// lookup returns the value of a claim. A name that starts with a slash is a JSON Pointer (RFC 6901); any other name is literal.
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

// claims is a verified token. It keeps only the claims that limits have asked for, because the whole payload would take several times the
// memory of the text.
type claims struct {
	token string
	lifetime
	cache *cache // the cache that accounts for this entry's memory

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
	p, _ := decodePayload(c.token) // cannot fail, because the token was decoded when it was verified
	wanted := p.claim(name)
	c.cache.remember(c, wanted)
	return wanted
}
