package caller

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/caller/jwt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Explanation says how a limit treats a request.
type Explanation struct {
	Limit   string   `json:"limit"`
	Applies bool     `json:"applies"`          // false: the limit is skipped, and the fields below Reasons are not set
	Reasons []string `json:"reasons"`          // which conditions matched, failed or were unknown
	Key     string   `json:"key,omitempty"`    // the bucket key
	Error   string   `json:"error,omitempty"`  // why no key could be derived, in which case the request is rejected
	Exempt  bool     `json:"exempt,omitempty"` // the client's address is exempt
	Shadow  bool     `json:"shadow,omitempty"` // the limit counts, but does not deny

	LockoutStepsSeconds []float64 `json:"lockout_steps_seconds,omitempty"` // the durations of the key's lockouts, if there are several

	Then []string `json:"then,omitempty"` // the quotas that are spent after this one, in order
}

// Explain evaluates the conditions and keys of a limit or group for a request, as a proxy check
// would. An empty name selects all limits. It runs without a node, so it ignores usage, plans and
// blocks. It contacts the JWT issuer only if it needs the issuer's keys to verify a token.
func Explain(cfg config.Config, name string, r *Request) ([]Explanation, error) {
	set, err := crdt.NewSet(0, cfg.LimitsVersion, cfg.Limits)
	if err != nil {
		return nil, err
	}
	var all []Explanation
	var names []string
	tokens := jwt.New(slog.New(slog.DiscardHandler))
	tokens.Configure(cfg.JWT)
	r = new(*r)
	subject := match.Request{Attributes: Subject(r, cfg.TrustedProxies, tokens)}
	aboutToken := sync.OnceValue(r.explainToken)
	for i := range set.Limits {
		d := &set.Limits[i]
		if d.PlanEntry {
			continue
		}
		names = append(append(names, d.Name), d.Groups...)
		if name != "" && name != d.Name && !slices.Contains(d.Groups, name) {
			continue
		}
		rule := match.Compile(d)
		e := Explanation{Limit: d.Name}
		if rule.ReadsClaims() || key.HasClaim(*ParseSpec(d.Key).spec) {
			e.Reasons = []string{aboutToken()}
		}
		e.Applies, e.Reasons = rule.Applies(&subject), append(e.Reasons, rule.Explain(&subject)...)
		if e.Applies && d.CountWhen != nil {
			e.Reasons = append(e.Reasons, explainCount(rule, d.CountWhen, &subject))
		}
		if e.Applies {
			if err := e.setKey(d, r, cfg.TrustedProxies); err != nil && d.Shadow {
				e.Applies, e.Reasons = false, append(e.Reasons, "the limit is in shadow mode, and "+err.Error())
			} else if err != nil {
				e.Error = err.Error()
			}
		}
		for next := d.Then; e.Applies && next != ""; next = set.Find(next).Then {
			e.Then = append(e.Then, next)
		}
		all = append(all, e)
	}
	if all == nil {
		return nil, fmt.Errorf("unknown limit or group %.64q; %s", name, api.DidYouMean(name, names, "omit the name to explain all limits"))
	}
	return all, nil
}

func explainCount(rule *match.Rule, c *crdt.CountWhen, subject *match.Request) string {
	verdict := "count_when does not match"
	if match.Counts(rule, subject) {
		verdict = "count_when matches"
	}
	return verdict + ": the limit counts " + match.CountsInWords(rule, c)
}

// explainToken describes the result of verifying the request's JWT. If a missing signing key may be
// the cause of a failure, it fetches the issuer's keys and verifies the token again.
func (r *Request) explainToken() string {
	if result := r.token().Result; result != jwt.UnknownKey && result != jwt.BadSignature {
		return r.token().String()
	}
	problems := r.tokens.Refresh(context.Background())
	r.isVerified = false
	if problems != nil {
		return fmt.Sprintf("%v (%s)", r.token(), strings.Join(problems, "; "))
	}
	return r.token().String()
}

func (e *Explanation) setKey(d *crdt.Definition, r *Request, trusted Proxies) error {
	spec := ParseSpec(d.Key)
	l := limit.Limit{Definition: *d, KeySpec: *spec.spec}
	if err := l.Unsupported(); err != nil {
		return err
	}
	k, err := spec.keyOf(r, trusted, nil)
	if several, ok := errors.AsType[*key.SeveralError](err); ok {
		k, err = key.FromSeveral(l.KeySpec, several.Values)
	}
	for _, other := range key.Others(&k) {
		e.Reasons = append(e.Reasons, "a cookie is repeated, so the request also counts for the key "+other.Bucket)
	}
	if err != nil {
		return err
	}
	e.Key = k.Bucket
	e.Exempt = l.ExemptsCustomer(k.Parts())
	e.Shadow = d.Shadow
	if len(d.LockoutMore) > 0 && !e.Exempt && !e.Shadow && d.Capacity != crdt.Unlimited {
		for _, step := range d.Lockouts() {
			e.LockoutStepsSeconds = append(e.LockoutStepsSeconds, step.Seconds())
		}
	}
	return nil
}
