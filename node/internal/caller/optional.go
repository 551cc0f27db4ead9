package caller

import (
	"errors"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Optional is like Extract for one part, but returns "" instead of an error if r lacks it. r must
// have been passed to Subject.
func Optional(p *key.Part, r *Request) (string, error) {
	if p.Unsupported || r.lacks(p) {
		return "", nil
	}
	value, err := r.value(p, r.trusts, nil)
	if errors.Is(err, errSeveralValues) {
		return "", api.Refuse("the cookie %s has different values; send only one", p.Field)
	}
	return value, err
}

func (r *Request) lacks(p *key.Part) bool {
	var values []string
	switch p.Source {
	case key.Header:
		values, _ = r.Header(p.Field)
	case key.Cookie:
		values = r.cookie(nil, p.Field)
	case key.Query:
		if r.Target() != "" {
			values, _ = r.query(nil, p.Field)
		}
	case key.IP:
		return !r.clientAddress().IsValid()
	case key.Path:
		return r.Target() == ""
	case key.Method:
		return r.Method() == ""
	case key.Host:
		return r.Host() == ""
	case key.Claim:
		token := r.token()
		return token.Key(p.Field) == ""
	}
	return !slices.ContainsFunc(values, func(value string) bool { return value != "" })
}
