package httpapi

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/plan"
)

// plans is what the plans in force say.
func (s *API) plans() (all []api.Plan) {
	for _, name := range s.Limiter.Plans() {
		p := api.Plan{Name: name}
		limits, _ := s.Limiter.Limits()
		for _, l := range limits {
			if n := l.InPlan(name); n != l {
				p.Limits = append(p.Limits, api.PlanNumber{Limit: l.Name, Capacity: n.Capacity.Tokens(), RefillRate: n.Rate.PerSecond()})
			}
		}
		all = append(all, p)
	}
	return all
}

// customerPath reads {customer}: a key's name, and what limits count of its value.
func (s *API) customerPath(r *http.Request, rest string) (key string, values []string, err error) {
	text, err := pathText(r, rest)
	key, value, ok := strings.Cut(text, "=")
	if err != nil || !ok || key == "" || value == "" {
		return "", nil, api.Refuse("%.64q is no customer: write a key and its value, as in org=acme. The keys are %s", text, strings.Join(s.Limiter.KeyNames(), ", "))
	}
	key, value = strings.TrimSpace(key), strings.TrimSpace(value) // no header has these spaces
	values, err = s.Limiter.Counted(key, value)
	return key, values, err
}

// customer is GET /-/plans/{customer}.
func (s *API) customer(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	key, values, err := s.customerPath(r, rest)
	if err != nil {
		return 0, err
	}
	return reply(w, s.customerBody(s.Customers.Look(key, values[0])))
}

// setCustomer is PUT /-/plans/{customer} with {"plan":"scale"}, {"blocked":"unpaid"} or both. What is not named stays.
func (s *API) setCustomer(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	p, err := readParams(w, r)
	if err == nil {
		err = p.Only("this call", " and ", []string{"plan", "blocked"})
	}
	name, newPlan := p.Get("plan")
	reason, newBlock := p.Get("blocked")
	plans := s.Limiter.Plans()
	switch {
	case err != nil:
	case !newPlan && !newBlock:
		err = api.Refuse(`write {"plan":"NAME"}, or {"blocked":"REASON"}; an empty text takes either back`)
	case name != "" && len(plans) == 0:
		err = api.Refuse("no plans are in force: write them into the config, as in plans: {scale: {tokens: 50000000}}, and raise its version")
	case name != "" && !slices.Contains(plans, name):
		err = api.Refuse("no plan is named %.64q; %s", name, api.DidYouMean(name, plans, "write one of "+strings.Join(plans[:min(len(plans), 20)], ", ")))
	case len(reason) > crdt.MaxBlocked || !utf8.ValidString(reason) || reason != "" && strings.TrimSpace(reason) == "" || strings.ContainsFunc(reason, unicode.IsControl):
		err = api.Refuse("blocked: write a reason in one line of up to %d bytes, or an empty text to lift the block", crdt.MaxBlocked)
	}
	if err != nil {
		return 0, err
	}
	return s.change(w, r, rest, func(plan, blocked string) (string, string) {
		if newPlan {
			plan = name
		}
		if newBlock {
			blocked = strings.TrimSpace(reason)
		}
		return plan, blocked
	})
}

// clearCustomer is DELETE /-/plans/{customer}: no plan, and no block.
func (s *API) clearCustomer(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	return s.change(w, r, rest, func(string, string) (string, string) { return "", "" })
}

func (s *API) change(w http.ResponseWriter, r *http.Request, rest string, change func(plan, blocked string) (string, string)) (int, error) {
	key, values, err := s.customerPath(r, rest)
	if err != nil {
		return 0, err
	}
	var now crdt.Customer
	for _, value := range slices.Backward(values) { // limits may count one address by several networks
		if now, err = s.Customers.Set(key, value, change); err != nil {
			return 0, err
		}
	}
	s.Logger.Info("operator: plan", "customer", now.Name, "plan", now.Plan, "blocked", now.Blocked, "peer", r.RemoteAddr)
	body := s.customerBody(now)
	for _, m := range s.Cluster().Members {
		if m.Version < plan.Since && m.State == "alive" {
			body.IgnoredBy = append(body.IgnoredBy, m.Node)
		}
	}
	return reply(w, body)
}

func (s *API) customerBody(c crdt.Customer) api.Customer {
	body := api.Customer{Customer: c.Name, Plan: c.Plan, Blocked: c.Blocked, Missing: c.Plan != "" && !s.Limiter.HasPlan(c.Plan)}
	if c.At > 0 {
		at := c.At.Time().UTC()
		body.Changed = &at
	}
	return body
}

// maxCustomers is how many one answer has.
const maxCustomers = 10_000

// customers is GET /-/plans?from=0.
func (s *API) customers(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	from, err := strconv.ParseUint("0"+r.URL.Query().Get("from"), 10, 32)
	if err != nil {
		return 0, api.Refuse("from: write what the last answer has as next")
	}
	page, next := s.Customers.Page(uint32(from), maxCustomers)
	body := api.Customers{Customers: make([]api.Customer, len(page)), Next: next}
	for i, c := range page {
		body.Customers[i] = s.customerBody(c)
	}
	return reply(w, body)
}
