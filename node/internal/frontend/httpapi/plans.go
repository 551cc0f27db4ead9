package httpapi

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/settings/ratetext"
)

// plansOf returns the plans of a set of limits.
func plansOf(set *limit.InForce) (all []api.Plan) {
	for _, name := range set.Plans {
		p := api.Plan{Name: name}
		for _, l := range set.All {
			if n := l.InPlan(name); n != l {
				p.Limits = append(p.Limits, api.PlanNumber{
					Limit: l.Name, Capacity: n.Capacity.Tokens(), RefillRate: n.RefillRate().PerSecond(), Unlimited: n.Unlimited,
				})
			}
		}
		all = append(all, p)
	}
	return all
}

// customerPath parses the path segment {customer}, such as org=acme, into the name of a key and its
// value.
func (s *API) customerPath(r *http.Request, rest string) (key, value string, err error) {
	text, err := pathText(r, rest)
	key, value, _ = strings.Cut(text, "=")
	key = strings.TrimSpace(key)
	if trimmed := strings.TrimSpace(value); trimmed != value && !s.knows(key, value) {
		// Surrounding spaces are usually a typo, so drop them. A key from a query can contain
		// spaces, so a known customer keeps them.
		value = trimmed
	}
	if err != nil || key == "" || value == "" {
		return "", "", api.Refuse("invalid customer; expected KEY=VALUE, as in org=acme (available keys: %s)", strings.Join(s.Limiter.KeyNames(), ", "))
	}
	return key, value, nil
}

// knows reports whether the cluster has data of a customer.
func (s *API) knows(key, value string) bool {
	values, _ := s.Limiter.Counted(key, value) // an invalid value gives an empty list
	return slices.ContainsFunc(values, func(v string) bool { return s.Limiter.KnowsCustomer(key, v) })
}

// customer handles GET /-/plans/{customer}.
func (s *API) customer(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	key, value, err := s.customerPath(r, rest)
	if err != nil {
		return 0, err
	}
	body, err := account.InOneSet(s.Limiter, func() (api.Customer, error) { return s.entryOf(&account.Change{Key: key, Value: value}) })
	if err != nil {
		return 0, err
	}
	return reply(w, body)
}

// setCustomer handles PUT /-/plans/{customer} with any of
// {"plan":"scale","blocked":"unpaid","overrides":{"daily":250000}}. Omitted fields stay unchanged.
// A block may have blocked_for or blocked_until.
func (s *API) setCustomer(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	p, err := readChange(w, r)
	optional := func(name string) *string {
		if value, given := p.Get(name); given {
			return &value
		}
		return nil
	}
	c := account.Change{
		Plan: optional("plan"), Blocked: optional("blocked"),
		Expiry: account.Expiry{For: optional("blocked_for"), Until: optional("blocked_until")},
	}
	if text, given := p.Get("overrides"); given && err == nil {
		c.Overrides, err = readOverrides(text)
	}
	if err == nil {
		c.Replace, err = readReplace(p.Get("replace"))
	}
	if err != nil {
		return 0, err
	}
	return s.change(w, r, rest, c)
}

// readReplace parses the parameter that sets account.Change.Replace.
func readReplace(value string, given bool) (bool, error) {
	if given && value != "true" && value != "false" {
		return false, api.WithCode(api.CodeNotApplied, api.Refuse("replace must be true or false; nothing was changed"))
	}
	return value == "true", nil
}

// readOverrides parses overrides, which have the same form as a plan:
// {"daily":250000,"burst":{"capacity":200,"refill_rate":"600/m"},"old":null}. An object may also
// have "for" or "until".
func readOverrides(text string) (map[string]*account.Override, error) {
	const help = `expected {"LIMIT":1000}, {"LIMIT":{"capacity":200,"refill_rate":"600/m","for":"7d"}}, or {"LIMIT":null} to remove an override`
	all := map[string]*account.Override{}
	if !strings.HasPrefix(text, "{") {
		return nil, api.Refuse("overrides: %s", help)
	}
	return all, eachJSONField([]byte(text), func(f field) (err error) {
		if _, twice := all[f.name]; twice || len(all) == crdt.MaxLimits {
			return api.Refuse("overrides: %.64s appears twice, or there are more than %d overrides", api.Redact(f.name), crdt.MaxLimits)
		}
		var numbers struct {
			Capacity   *word   `json:"capacity"`
			RefillRate *word   `json:"refill_rate"`
			For        *string `json:"for"`
			Until      *string `json:"until"`
		}
		switch {
		case string(f.raw) == "null":
			all[f.name] = nil
			return nil
		case f.invalid == nil:
			numbers.Capacity = (*word)(&f.value)
		default:
			err = readJSON(f.raw, &numbers, help)
		}
		o := &account.Override{Expiry: account.Expiry{For: numbers.For, Until: numbers.Until}}
		all[f.name] = o
		if err == nil && numbers.Capacity != nil {
			err = o.SetCapacity(string(*numbers.Capacity))
		}
		if err == nil && numbers.RefillRate != nil {
			o.Rate, err = ratetext.Parse(string(*numbers.RefillRate))
		}
		if err != nil {
			return api.Refuse("overrides.%.64s: %v", api.Redact(f.name), err)
		}
		return nil
	})
}

// readChange reads the parameters of setCustomer.
func readChange(w http.ResponseWriter, r *http.Request) (decision.Args, error) {
	names := []string{"plan", "blocked", "blocked_for", "blocked_until", "overrides", "replace"}
	p, err := readQueryArgs(r)
	if err == nil {
		p, err = receive(w, r, nil).appendArgs(p, "overrides")
	}
	if err != nil {
		return nil, nameFirst(err, func(name string) error { return decision.Args{{Name: name}}.Only("parameter", names) })
	}
	return p, p.Only("parameter", names)
}

// clearCustomer handles DELETE /-/plans/{customer}, which removes the plan, the block and all
// overrides.
func (s *API) clearCustomer(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	if r.URL.Query().Has("overrides") {
		return 0, api.Refuse(`DELETE does not accept overrides, because it also removes the plan and the block; to remove one override, PUT {"overrides":{"LIMIT":null}}`)
	}
	if err := noParams(w, r); err != nil {
		return 0, err
	}
	return s.change(w, r, rest, account.Change{Plan: new(string), Blocked: new(string), Clear: true})
}

// noParams rejects any parameter of a destructive call, as the caller may expect it to narrow the
// effect.
func noParams(w http.ResponseWriter, r *http.Request) error {
	reject := func(name string) error {
		return api.WithCode(api.CodeNotApplied, api.Refuse("%.64s: this endpoint does not accept parameters; nothing was changed", api.Redact(name)))
	}
	p, err := readParams(w, r)
	if len(p) > 0 {
		return reject(p[0].Name)
	}
	return nameFirst(err, reject)
}

func (s *API) change(w http.ResponseWriter, r *http.Request, rest string, c account.Change) (_ int, err error) {
	if c.Key, c.Value, err = s.customerPath(r, rest); err != nil {
		return 0, err
	}
	assumed, err := s.resolveCustomer(r.Context(), c.Key, &c.Value)
	if err != nil {
		return 0, err
	}
	out, err := s.accounts.Apply(r.Context(), []account.Change{c})
	if out.Nodes > 0 { // the change is in effect, even if there is an error
		s.recordChange(r, &c, err)
	}
	if err != nil {
		return 0, err
	}
	body, err := account.InOneSet(s.Limiter, func() (api.Customer, error) { return s.entryOf(&c) })
	if err != nil {
		return 0, err
	}
	body.Nodes = out.Nodes
	body.KeptBlock = len(out.KeptBlocks) > 0
	body.ReadAs = readAs(assumed)
	body.AlsoWritten = s.otherEntries(&c)
	return reply(w, body)
}

// otherEntries returns the names under which limits count a customer, apart from the one that
// responses show.
func (s *API) otherEntries(c *account.Change) (names []string) {
	values, _, err := account.Entries(s.accounts, c)
	if err != nil {
		return nil
	}
	for _, other := range values[1:] {
		names = append(names, s.accounts.ShownName(s.Customers.Account(strings.ToLower(c.Key), other).Name))
	}
	return names
}

// erase handles POST /-/erase/{customer}.
func (s *API) erase(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	key, value, err := s.customerPath(r, rest)
	if err == nil {
		err = noParams(w, r)
	}
	if err == nil {
		_, err = s.resolveCustomer(r.Context(), key, &value)
	}
	if err != nil {
		return 0, err
	}
	was, err := s.accountOf(key, value)
	if err != nil {
		return 0, err
	}
	out, err := s.accounts.Erase(r.Context(), key, value)
	if out.Nodes > 0 {
		s.record(r, audit.Event{Action: audit.Erase, Customer: s.erasedName(was.Customer), Details: []any{"unblocked", out.Unblocked}, Err: err})
	}
	if err != nil {
		return 0, err
	}
	return reply(w, api.Erased{Customer: was.Customer, Unblocked: out.Unblocked, Nodes: out.Nodes, ReadAs: was.ReadAs})
}

// customerOf is like accountOf, but rejects an IPv4 network of several clients, because usage is
// counted for each address.
func (s *API) customerOf(key, value string) (api.Customer, error) {
	if err := s.accounts.CheckClient(key, value); err != nil {
		return api.Customer{}, err
	}
	return s.accountOf(key, value)
}

// accountOf returns the plan, block and overrides of a customer or a network.
func (s *API) accountOf(key, value string) (api.Customer, error) {
	values, _, err := s.accounts.Values(key, value)
	if err != nil {
		return api.Customer{}, err
	}
	return s.entryBody(key, value, values[0]), nil
}

// entryOf is like accountOf, but shows the stored account that a change refers to. The two can
// differ after the prefix length of an IP key was edited; see account.Entries.
func (s *API) entryOf(c *account.Change) (api.Customer, error) {
	values, _, err := account.Entries(s.accounts, c)
	if err != nil {
		return api.Customer{}, err
	}
	return s.entryBody(c.Key, c.Value, values[0]), nil
}

// entryBody returns the response about the customer key=value. The parameter stored is the
// normalized value under which the customer's account is stored.
func (s *API) entryBody(key, value, stored string) api.Customer {
	a := s.Customers.Account(strings.ToLower(key), stored)
	body := s.customerBody(&a)
	body.BlockedBy = account.BlockedBy(s.accounts, key, value, stored)
	body.ReadAs = readAs(s.accounts.AssumesSecret(key, value))
	return body
}

func (s *API) customerBody(a *ledger.Account) api.Customer {
	name := a.Plan.Value
	body := api.Customer{
		Customer: s.accounts.ShownName(a.Name), Plan: name, Blocked: a.Block.Value,
		Missing: name != "" && !s.Limiter.HasPlan(name), Orphaned: s.accounts.IsOrphaned(a),
	}
	if changed := a.Changed(); changed.Time().Unix() > 0 { // a temporary value may have no time; see ledger.Update.Seen
		at := changed.Time().UTC()
		body.Changed = &at
	}
	if a.Block.Until != 0 {
		body.BlockedUntil = new(a.Block.Until.Time().UTC())
	}
	for _, o := range a.Overrides {
		if o.IsSet() {
			body.Overrides = append(body.Overrides, overrideBody(o))
		}
	}
	return body
}

func overrideBody(o ledger.Override) api.PlanNumber {
	if o.Special == ledger.Unlimited {
		o.Capacity = crdt.MaxCapacity
	}
	body := api.PlanNumber{
		Limit: o.Limit, Capacity: o.Capacity.Tokens(), RefillRate: o.Rate.PerSecond(),
		Unlimited: o.Special == ledger.Unlimited, ZeroCapacity: o.Special == ledger.Zero,
	}
	if o.Until != 0 {
		body.Until = new(o.Until.Time().UTC())
	}
	return body
}

// maxCustomers is the maximum number of customers in one response.
const maxCustomers = 10_000

// customers handles GET /-/plans?from=0&orphaned=true.
func (s *API) customers(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
	from, err := strconv.ParseUint("0"+r.URL.Query().Get("from"), 10, 32)
	if err != nil {
		return 0, api.Refuse("from must be the value of next in the previous response")
	}
	index, err := s.cursors.indexOf(uint32(from))
	if err != nil {
		return 0, err
	}
	var orphaned bool
	if r.URL.Query().Has("orphaned") {
		if orphaned, _, err = readBool(r, "orphaned"); err != nil {
			return 0, err
		}
	}
	if from == 0 {
		s.recordExport(r, "", "data", "plans")
	}
	body, _ := account.InOneSet(s.Limiter, func() (api.Customers, error) { return s.customersFrom(index, orphaned), nil })
	body.Next = s.cursors.issue(body.Next)
	return reply(w, body)
}

func (s *API) customersFrom(from uint32, orphaned bool) api.Customers {
	page, next := s.Customers.Select(from, maxCustomers, func(a *ledger.Account) bool { return !orphaned || s.accounts.IsOrphaned(a) })
	body := api.Customers{Customers: make([]api.Customer, len(page)), Next: next}
	for i := range page {
		body.Customers[i] = s.customerBody(&page[i])
		body.Customers[i].Hashed = s.accounts.NamedByHash(body.Customers[i].Customer)
	}
	return body
}
