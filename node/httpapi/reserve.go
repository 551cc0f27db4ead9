package httpapi

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/reserve"
)

// reserve is POST /v1/reserve/{limit}/{key}?cost=1&ttl=60s, or of a group: a take whose answer also has an id and expires_at; 429 with a
// take's body, and no reservation, if one of the limits refuses.
func (s *API) reserve(w http.ResponseWriter, c *call) (int, error) {
	first := ""
	if c.res.Allowed {
		first = fmt.Sprintf(`"id":"%s","expires_at":"%s",`, c.res.ID, c.res.Expires.Format(time.RFC3339))
	}
	return s.writeTake(w, first, &c.res), nil
}

// settle is POST /v1/settle/{id}?used=N, or with the names of amounts: 200 with what is known of the reservation; 202 if this node has not
// heard of it yet, and has noted the settlement for when it has; 410 if no member has it.
func (s *API) settle(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	id, p, err := s.readUsage(w, r, rest, "settle")
	if err != nil {
		return 0, err
	}
	parts, err := s.decisions.Settle(id, p)
	if err != nil {
		return 0, err
	}
	if i := slices.IndexFunc(parts, func(p reserve.Settled) bool { return !p.Known }); i >= 0 {
		return writeJSON(w, http.StatusAccepted, struct {
			ID    string `json:"id"`
			Used  int64  `json:"used"`
			Known bool   `json:"known"`
		}{id, parts[i].Used, false}), nil
	}
	set, all := s.Limiter.InForce(), api.SettledGroup{ID: id, Applied: true, Again: true}
	for _, p := range parts {
		one := api.Settled{ID: id, Limit: p.Estimate.Limit, Key: p.Estimate.Key, Reserved: p.Estimate.Cost,
			Used: p.Used, Applied: p.Applied, Again: p.Again}
		if l := set.Find(one.Limit); l != nil {
			one.Key = l.Shown(one.Key)
		}
		if p.Estimate.Apart && p.Estimate.Key == api.NoValue { // a limit in shadow mode, whose key was missing
			one.Key, one.Reserved = "", 0
		}
		if id == p.ID {
			return reply(w, one)
		}
		all.Applied, all.Again = all.Applied && p.Applied, all.Again && p.Again
		all.Limits = append(all.Limits, api.SettledPart{Limit: one.Limit, Key: one.Key, Reserved: one.Reserved, Used: one.Used})
	}
	return reply(w, all)
}

// renew is POST /v1/renew/{id}?used=N&ttl=60s: settles what was used so far, and reserves the rest of the estimate under a new id.
func (s *API) renew(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	id, p, err := s.readUsage(w, r, rest, "renew")
	if err != nil {
		return 0, err
	}
	out, err := s.decisions.Renew(id, p)
	if err != nil {
		return 0, err
	}
	return reply(w, api.Renewed{ID: out.ID, Expires: out.Expires})
}

// readUsage reads the id and the parameters of a settlement or a renewal. It ignores unknown ones, also in the query: a misspelt amount is
// still missing, and the config may have changed since the reservation.
func (s *API) readUsage(w http.ResponseWriter, r *http.Request, rest, route string) (id string, args decision.Args, err error) {
	if id, err = pathText(r, rest); err != nil {
		return "", nil, err
	}
	if err := s.checkTimeout(w, r, nil); err != nil {
		return "", nil, err
	}
	body := receive(w, r)
	rules := bodyRules{route: route, amounts: s.decisions.UsageNames(id)}
	if rules.known = slices.Concat(rules.amounts...); route == "renew" {
		rules.known = append(rules.known, "ttl")
	}
	err = eachFormField(r.URL.RawQuery, func(f field) error {
		if decision.HasName(rules.known, f.name) {
			return cmp.Or(unreadable(f.invalid, badQuery), args.Add(f.name, f.value))
		}
		rules.ignored.add(f.name)
		return nil
	})
	if err != nil {
		return "", nil, err
	}
	rules.check = func(args decision.Args) (err error) {
		for _, a := range args {
			if !strings.EqualFold(a.Name, "ttl") && err == nil {
				_, err = decision.ParseTokens(a.Name, a.Value, 0)
			}
		}
		return err
	}
	args, err = s.addBody(w, body, args, rules)
	return id, args, err
}
