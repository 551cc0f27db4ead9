package account

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/store"
)

// Change is a write to one customer's account. A nil field leaves the stored value unchanged. An
// empty string, or a nil entry in Overrides, removes the value.
type Change struct {
	Key, Value    string // the customer, either as sent in a request or as shown in responses
	Plan, Blocked *string
	Expiry        Expiry               // when the block ends
	Overrides     map[string]*Override // by limit name
	Clear         bool                 // also remove all overrides that Overrides does not name
	Replace       bool                 // a temporary block or override replaces one that lasts longer
}

// Override is one customer's own capacity and refill rate for one limit. If a field is zero, the
// plan's value applies.
type Override struct {
	Capacity int64
	Special  ledger.Special // zero or unlimited; if set, it is used instead of Capacity
	Rate     crdt.Rate
	Expiry   Expiry
}

// SetCapacity parses text, which is a whole number of tokens (0 is allowed) or the word
// "unlimited", and sets the capacity.
func (o *Override) SetCapacity(text string) error {
	tokens, err := strconv.ParseUint(text, 10, 63)
	switch {
	case strings.EqualFold(text, "unlimited"):
		o.Special = ledger.Unlimited
	case err != nil || int64(tokens) > crdt.MaxCapacity.Whole():
		return fmt.Errorf(`capacity must be an integer from 0 to %d, or "unlimited"`, crdt.MaxCapacity.Whole())
	case tokens == 0:
		o.Special = ledger.Zero
	default:
		o.Capacity = int64(tokens)
	}
	return nil
}

// ChangeError reports that the change at Index is invalid.
type ChangeError struct {
	Index int
	Err   error
}

func (e *ChangeError) Error() string { return e.Err.Error() }
func (e *ChangeError) Unwrap() error { return e.Err }

// Applied is the outcome of Apply.
type Applied struct {
	durable.Receipt
	KeptBlocks []int // the indexes of the changes whose block was shorter than the existing one, which has stayed
}

// Apply validates all changes, applies them in order, and makes them durable. If it returns a
// *ChangeError, no change was applied.
func (s *Service) Apply(ctx context.Context, changes []Change) (out Applied, err error) {
	if err := s.awaitStart(ctx); err != nil {
		return out, err
	}
	s.refillPeers(ctx, changes)
	seen := s.fetchAccounts(ctx, changes)
	w, err := s.apply(changes, seen, &out)
	if err != nil {
		return Applied{}, err
	}
	out.Receipt, err = s.commit(ctx, w)
	if err == nil && seen == seenNothing && durable.NeedsMajority(ctx) { // a majority has only just returned
		err = errNotCompared
	}
	return out, err
}

func (s *Service) apply(changes []Change, seen crdt.Stamp, out *Applied) (*write, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	updates, err := InOneSet(s.Limiter, func() (updates []ledger.Update, err error) {
		updates, out.KeptBlocks, err = s.validate(changes, seen)
		return updates, err
	})
	if err != nil {
		return nil, err
	}
	replanned := make([]limiter.Customer, 0, len(updates))
	for _, u := range updates {
		if u.Plan != nil || u.Overrides != nil {
			replanned = s.appendCustomer(replanned, u.Key, u.Value)
		}
	}
	var records, w write
	buckets, keys, err := s.Limiter.Replan(replanned, durable.MaxBatch, func() error {
		return s.Customers.Write(updates, func(a *ledger.Account) { records.add(a) })
	})
	records.flush()
	w.needsLeader = slices.ContainsFunc(changes, func(c Change) bool { return s.hasStrictKey(c.Key) })
	// Replan has refilled the buckets at the old plan's rate up to now. Send them before the
	// account records, so that a peer also refills its copies at the old rate before it learns of
	// the new plan.
	s.addBuckets(&w, buckets, keys)
	w.batches = append(w.batches, records.batches...)
	return &w, err
}

// appendCustomer appends a customer under each value that its buckets may have.
func (s *Service) appendCustomer(all []limiter.Customer, key, value string) []limiter.Customer {
	all = append(all, limiter.Customer{Key: key, Value: value})
	_, stored, _ := strings.Cut(s.Customers.Account(key, value).Name, "=") // value may be only the hash of the stored one
	if stored != value {
		all = append(all, limiter.Customer{Key: key, Value: stored})
	}
	return all
}

// refillPeers precedes a change of rates, if Replan may not find all token buckets on this node.
func (s *Service) refillPeers(ctx context.Context, changes []Change) {
	if s.RefillPeers == nil || !store.MayLackTokenBuckets(s.Limiter.Store()) {
		return
	}
	var customers []limiter.Customer
	for i := range changes {
		c := &changes[i]
		if c.Plan == nil && len(c.Overrides) == 0 && !c.Clear {
			continue
		}
		values, _, _ := Entries(s, c) // Service.apply reports the error
		for _, value := range values {
			customers = s.appendCustomer(customers, c.Key, value)
		}
	}
	if len(customers) > 0 {
		s.RefillPeers(ctx, customers)
	}
}

// Repeated returns the indexes of pairs of changes that refer to the same customer, possibly in
// different spellings. The parameter most limits the number of pairs.
func Repeated(s *Service, changes []Change, most int) (pairs [][2]int) {
	first := make(map[ledger.Who]int32, len(changes))
	for i := 0; i < len(changes) && len(pairs) < most; i++ {
		c := &changes[i]
		values, _, err := Entries(s, c)
		if err != nil {
			continue
		}
		who := ledger.WhoIs(c.Key, values[0])
		if earlier, seen := first[who]; seen {
			pairs = append(pairs, [2]int{int(earlier), i})
		} else {
			first[who] = int32(i)
		}
	}
	return pairs
}

// Precheck validates a change without applying it.
func (s *Service) Precheck(c *Change) error {
	if s.Starting != nil && s.Starting() { // validation needs data that is not loaded yet; Apply waits for it
		return nil
	}
	_, err := InOneSet(s.Limiter, func() ([]ledger.Update, error) { return s.updatesOf(c) })
	return err
}

// validate returns the updates for all changes and Applied.KeptBlocks, or a *ChangeError.
func (s *Service) validate(changes []Change, seen crdt.Stamp) (updates []ledger.Update, keptBlocks []int, _ error) {
	updates = make([]ledger.Update, 0, len(changes))
	for i := range changes {
		these, err := s.updatesOf(&changes[i])
		if err == nil && changes[i].yields() {
			err = s.keepLonger(these, seen)
		}
		if err != nil {
			return nil, nil, &ChangeError{i, err}
		}
		if len(these) > 0 && these[0].KeepsBlock {
			keptBlocks = append(keptBlocks, i)
		}
		updates = append(updates, these...)
	}
	return updates, keptBlocks, nil
}

// Values returns the normalized forms of a customer's value. There can be several, because limits
// may normalize differently. If no limit uses the key any more but the customer still has an
// account, Values returns the stored value and sets orphaned, so that the account can be read and
// removed.
func (s *Service) Values(key, value string) (values []string, orphaned bool, err error) {
	if values, err = s.Limiter.Counted(key, value); err == nil {
		if network := s.networkOf(key, value); network.isWide() { // the network goes first, because responses show values[0]
			values = slices.Insert(slices.DeleteFunc(values, func(v string) bool { return v == network.String() }), 0, network.String())
		}
		values, err = s.orHash(key, value, s.withPrinted(key, value, values))
		return values, false, err
	}
	if value, ok := s.orphanedValue(key, value); ok {
		return []string{value}, true, nil
	}
	return nil, false, err
}

// updatesOf validates a change and converts it to ledger updates, one for each value under which
// the customer is stored.
func (s *Service) updatesOf(c *Change) ([]ledger.Update, error) {
	values, orphaned, err := Entries(s, c)
	if err != nil {
		return nil, err
	}
	network := s.networkOf(c.Key, c.Value)
	u := ledger.Update{Key: c.Key, Plan: c.Plan}
	if c.Plan != nil && *c.Plan != "" {
		if err := cmp.Or(network.checkPlan(), s.checkPlan(*c.Plan)); err != nil {
			return nil, err
		}
	}
	if err := s.setBlock(&u, c); err != nil {
		return nil, err
	}
	if u.Overrides, err = s.overridesOf(c, values[0], network); err != nil {
		return nil, err
	}
	sets := new(ledger.Account).Write(&u, 0)
	if err := network.checkHostBits(c.Value); err != nil && sets.IsSet() { // a removal may use any spelling
		return nil, err
	}
	if s.hasBothReadings(c, values) {
		values = append(values, c.Value)
	}
	if err := s.checkUnambiguous(c, values); err != nil {
		return nil, err
	}
	switch {
	case sets.Changed() == 0:
		return nil, api.Refuse(`no change specified; send {"plan":"NAME"}, {"blocked":"REASON"} or {"overrides":{"LIMIT":1000}}; an empty string removes a plan or block, and null removes an override`)
	case orphaned && sets.IsSet() && s.hasKey(c.Key): // the value is no longer valid
		_, err := s.Limiter.Counted(c.Key, c.Value)
		return nil, err
	case orphaned && sets.IsSet():
		return nil, api.Refuse("no limit is keyed by %.64s any longer, so this customer's entry can only be removed", api.Redact(c.Key))
	}
	blocks := u.Block != nil && *u.Block != ""
	updates := make([]ledger.Update, len(values))
	for i, value := range values {
		if err := plan.CheckName(c.Key, value); err != nil {
			return nil, err
		}
		u.Value, u.Literal = value, s.isLiteral(c, value)
		updates[i] = u
		updates[i].Terms.Network = blocks && s.coversAll(c, value, values)
	}
	return append(updates, s.leftovers(c, network, values)...), nil
}

// overridesOf validates the overrides of a change and returns them in their stored form. If c.Clear
// is set, the result also removes the other overrides of the account that the parameter value
// identifies.
func (s *Service) overridesOf(c *Change, value string, n network) (overrides []ledger.Override, _ error) {
	for _, name := range slices.Sorted(maps.Keys(c.Overrides)) {
		o, err := s.override(c, name, value)
		if err == nil && o.IsSet() {
			err = n.checkOverride(name)
		}
		if err != nil {
			return nil, err
		}
		overrides = append(overrides, o)
	}
	if c.Clear {
		for _, o := range s.Customers.Account(c.Key, value).Overrides {
			if _, named := c.Overrides[o.Limit]; !named {
				overrides = append(overrides, ledger.Override{Limit: o.Limit})
			}
		}
	}
	return overrides, nil
}

func (s *Service) hasKey(key string) bool {
	return slices.ContainsFunc(s.Limiter.KeyNames(), func(name string) bool { return strings.EqualFold(name, key) })
}

func (s *Service) checkPlan(name string) error {
	switch plans := s.Limiter.Plans(); {
	case len(plans) == 0:
		return api.Refuse("no plans are configured; add them to the config, as in plans: {scale: {tokens: 50000000}}, and increase its version")
	case !s.Limiter.HasPlan(name):
		return api.Refuse("unknown plan %.64q; %s", api.Redact(name),
			api.DidYouMean(name, plans, "expected one of "+strings.Join(plans[:min(len(plans), 20)], ", ")))
	}
	return nil
}

// override validates a change's override for one limit.
func (s *Service) override(c *Change, name, value string) (ledger.Override, error) {
	o := c.Overrides[name]
	l := s.Limiter.Find(name)
	out := ledger.Override{Limit: name}
	if a := s.Customers.Account(c.Key, value); o == nil && (l != nil || a.Override(name).At > 0) {
		return out, nil
	}
	fail := func(format string, args ...any) (ledger.Override, error) {
		return out, api.Refuse("overrides.%.64s: %s", api.Redact(name), fmt.Sprintf(format, args...))
	}
	switch {
	case l == nil:
		limits, _ := s.Limiter.Limits()
		names := make([]string, len(limits))
		for i, l := range limits {
			names[i] = l.Name
		}
		return out, api.WithCode(api.CodeUnknownLimit,
			api.Refuse("overrides.%.64s: unknown limit; %s", api.Redact(name), api.DidYouMean(name, names, "GET /v1/limits lists them")))
	case !slices.ContainsFunc(l.Keys, func(key string) bool { return strings.EqualFold(key, c.Key) }):
		return fail("this limit is not keyed by %s", c.Key)
	case l.Sized():
		return fail("this limit cannot be overridden because callers supply its capacity and refill rate (sized_by: caller)")
	case o.Expiry != Expiry{} && *o == Override{Expiry: o.Expiry}:
		return fail("an expiry needs a capacity or a refill_rate; to change an expiry, send the whole override again")
	case o.Capacity < 0 || o.Capacity > l.LargestCapacity().Whole() || *o == Override{}:
		return fail(`capacity must be from 0 to %d, or "unlimited"; use null to remove the override`, l.LargestCapacity().Whole())
	case o.Rate != crdt.Rate{} && l.RefillRate() == crdt.Rate{}:
		return fail("this limit has no refill_rate; override only its capacity")
	}
	if o.Expiry != (Expiry{}) {
		end, err := o.Expiry.end(s.Limiter.Now(), "")
		if err != nil {
			return fail("%v", err)
		}
		out.Until = crdt.StampAt(end)
	}
	out.Capacity = crdt.Milli(o.Capacity) * crdt.Token
	out.Special = o.Special
	out.Rate = o.Rate
	return out, nil
}

// IsOrphaned reports whether an account holds a setting that has no effect under the current
// config. That is the case if:
//   - no limit uses the customer's key name, such as org;
//   - its plan does not exist;
//   - it overrides a limit that was removed, or that no longer uses that key name;
//   - it blocks an IP network, but no limit reads that key as an IP address any more; or
//   - it has a plan or an override for an IP network, such as a /64, but the limits now group
//     addresses by another prefix length, such as /48.
func (s *Service) IsOrphaned(a *ledger.Account) bool {
	key, value, _ := strings.Cut(a.Name, "=")
	if a.Block.Network && !s.networkOf(key, value).IsValid() {
		return true
	}
	assigned := a.Plan.Value != "" || slices.ContainsFunc(a.Overrides, func(o ledger.Override) bool { return o.IsSet() })
	if assigned && s.isUncounted(key, value) {
		return true
	}
	countsBy := func(l *limiter.Limit) bool {
		return l != nil && slices.ContainsFunc(l.Keys, func(name string) bool { return strings.EqualFold(name, key) })
	}
	limits, _ := s.Limiter.Limits()
	keyUnused := a.IsSet() && !slices.ContainsFunc(limits, countsBy)
	planMissing := a.Plan.Value != "" && !s.Limiter.HasPlan(a.Plan.Value)
	return keyUnused || planMissing ||
		slices.ContainsFunc(a.Overrides, func(o ledger.Override) bool { return o.IsSet() && !countsBy(s.Limiter.Find(o.Limit)) })
}
