package ctl

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/openclaw/edge/node/api"
)

// resetPlan is what "reset --all" does to one limit. It is also the command's output in JSON.
type resetPlan struct {
	Limit   string `json:"limit"`
	Keys    int    `json:"keys"`    // the number of keys that have usage or a lockout to clear
	Prepaid int    `json:"prepaid"` // the number of prepaid balances, which are skipped
	Done    int    `json:"reset"`

	names, places []string   // the name and the source of each key part, such as org and header=X-Org
	steps         sortedRows // the text of a row is not empty if only the lockout is cleared
}

type resetStep struct {
	key         string // as the export shows it
	lockoutOnly bool
}

// resetAll lists the keys through the usage export, and resets them one by one. Because it uses
// only existing routes, it works with strict limits and the audit log.
func (c *resetCmd) resetAll(s *session) error {
	switch {
	case len(c.Key) > 0:
		return usageError{errors.New("specify either a key or --all, not both")}
	case c.IdempotencyKey != nil || c.TTL != "":
		return usageError{errors.New("--all cannot be combined with --idempotency-key or --ttl")}
	}
	plan, err := c.planReset(s)
	if err != nil {
		return s.meant(err, c.Limit, s.limitNames)
	}
	if c.Yes {
		if err := plan.execute(s); err != nil {
			return fmt.Errorf("reset %d of %s, and then failed: %w", plan.Done, Plural(plan.Keys, "key"), err)
		}
	}
	if s.json {
		return json.NewEncoder(s.out).Encode(plan)
	}
	verb, done := "reset", "reset"
	if c.LockoutOnly {
		verb, done = "unlock", "unlocked"
	}
	if c.Yes {
		s.say("%s %s of %s", done, Plural(plan.Done, "key"), name(c.Limit))
	} else {
		s.say("would %s %s of %s; nothing was changed. To do it, add --yes", verb, Plural(plan.Keys, "key"), name(c.Limit))
	}
	if plan.Prepaid > 0 {
		s.say("skipped %s, whose spent credits would return", Plural(plan.Prepaid, "prepaid balance"))
	}
	return nil
}

func (c *resetCmd) planReset(s *session) (*resetPlan, error) {
	plan := &resetPlan{Limit: c.Limit}
	query := url.Values{"limit": {c.Limit}}
	if c.Partial {
		query.Set("partial", "true")
	}
	export, err := fetchUsage(s, query, func(_ []string, u *api.Used) {
		clears := u.Used > 0 && !c.LockoutOnly
		if clears && u.IsPrepaid() {
			clears = false
			plan.Prepaid++
		}
		if clears {
			plan.steps.add(u.Key, nil)
		} else if u.LockedForMS > 0 {
			plan.steps.add(u.Key, []byte("lockout"))
		}
	})
	if err != nil {
		return nil, err
	}
	if export.StrictUnavailable != "" && !c.Partial {
		return nil, fmt.Errorf("the list of keys may be incomplete, so nothing was reset: %s", export.StrictUnavailable)
	}
	limit, err := fetchLimit(s, c.Limit)
	if err != nil {
		return nil, err
	}
	if limit.InFlight {
		return nil, fmt.Errorf("%s is a concurrency limit, and running calls cannot be reset; settle them, or let their reservations expire", name(c.Limit))
	}
	plan.names, plan.places = limit.Keys, placesOf(limit.Key)
	plan.Keys = plan.steps.count
	return plan, nil
}

func fetchLimits(s *session) (all api.Limits, err error) {
	_, body, err := s.call(http.MethodGet, "/v1/limits")
	if err == nil {
		err = s.unmarshal(body, &all)
	}
	return all, err
}

func fetchLimit(s *session, limit string) (api.Limit, error) {
	all, err := fetchLimits(s)
	if err != nil {
		return api.Limit{}, err
	}
	i := slices.IndexFunc(all.Limits, func(l api.Limit) bool { return l.Name == limit })
	if i < 0 {
		return api.Limit{}, fmt.Errorf("the node has no limit %s", name(limit))
	}
	return all.Limits[i], nil
}

// placesOf returns the source of each part of a key setting. For "org:header=X-Org+path=1", these
// are header=X-Org and path=1.
func placesOf(key string) []string {
	places := strings.Split(key, "+")
	for i, part := range places {
		if _, place, named := strings.Cut(part, ":"); named {
			places[i] = place
		}
	}
	return places
}

func (p *resetPlan) execute(s *session) error {
	var done atomic.Int64
	stop := s.progress(func() string { return fmt.Sprintf("reset %d of %s", done.Load(), Plural(p.Keys, "key")) })
	defer stop()
	for key, only := range p.steps.all {
		step := resetStep{key: string(key), lockoutOnly: len(only) > 0}
		if err := p.reset(s, step); err != nil {
			return fmt.Errorf("%s: %w", name(step.key), err)
		}
		p.Done = int(done.Add(1))
	}
	return nil
}

// reset resets one key, and returns an error if the node reports having reset a different key than
// the one in the usage export.
func (p *resetPlan) reset(s *session, step resetStep) error {
	route, query := "/v1/reset/"+url.PathEscape(p.Limit), url.Values{}
	if strings.ContainsAny(step.key, "%?") && slices.ContainsFunc(p.places, isPathPlace) {
		query = p.spellOut(step.key)
	} else {
		route += "/" + url.PathEscape(step.key)
	}
	if step.lockoutOnly {
		query.Set("only", "lockout")
	}
	reached, err := resetAt(s, route+"?"+query.Encode())
	if err == nil && reached != step.key {
		return errors.New("the node reads this key as " + name(reached))
	}
	return err
}

func isPathPlace(place string) bool { return strings.HasPrefix(place, "path") }

// spellOut returns the parts of a key as query parameters, encoded as in an original request. The
// export shows URL paths decoded. If such a path were sent back unchanged, the node would read a
// question mark in it as the start of a query.
func (p *resetPlan) spellOut(key string) url.Values {
	query := url.Values{}
	for i, value := range api.Values(key, len(p.names)) {
		switch place := p.places[i]; {
		case strings.Contains(place, ",hash"):
			value = "sha256:" + value
		case strings.HasPrefix(place, "ip"):
			value, _, _ = strings.Cut(value, "/") // the first address of the network
		case isPathPlace(place):
			value = strings.NewReplacer("%", "%25", "?", "%3F").Replace(value)
		}
		query.Set(p.names[i], value)
	}
	return query
}

// resetAt posts a reset to path, and returns the key that the node has reset.
func resetAt(s *session, path string) (key string, err error) {
	var got api.Buckets
	_, body, err := s.call(http.MethodPost, path)
	if err == nil {
		err = s.unmarshal(body, &got)
	}
	if err != nil || len(got.Limits) == 0 {
		return "", err
	}
	return got.Limits[0].Key, nil
}
