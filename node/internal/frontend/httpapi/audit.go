package httpapi

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/key"
)

// callerOf describes the sender of a request for the audit log.
func (s *API) callerOf(r *http.Request) *audit.Caller {
	c := &audit.Caller{
		Log: s.Audit, Via: "http", Credential: s.Gate.Credential(authorizationOf(r)),
		Peer: r.RemoteAddr, Actor: r.Header.Get(api.HeaderActor),
	}
	if decoded, err := url.PathUnescape(c.Actor); err == nil { // not every client can send UTF-8 in a header
		c.Actor = decoded
	}
	if peer, ok := forwarded.Peer(r); ok {
		if client := forwarded.Walk(peer, r.Header["X-Forwarded-For"], s.trusted.Contains); client != peer {
			c.Client = client.String()
		}
	}
	return c
}

// record writes an event of a request to the audit log.
func (s *API) record(r *http.Request, e audit.Event) { s.callerOf(r).Record(e) }

// recordGrant records a top-up or a revocation, unless it was rejected. A retry has the amount 0,
// so that amounts can be added up.
func (s *API) recordGrant(r *http.Request, e audit.Event, out *account.Granted, err error) {
	if out.Nodes == 0 && out.ID == "" { // if there is an ID, the top-up may have been committed even without a confirmation
		return
	}
	e.Amount = &out.Tokens
	e.Details = []any{"id", out.ID}
	e.Err = err
	if out.Again {
		e.Amount, e.Details = new(int64), append(e.Details, "requested", out.Tokens, "repeated", true)
	}
	s.record(r, e)
}

// recordChange records a change that has been applied, with a line for each value that it sets.
func (s *API) recordChange(r *http.Request, c *account.Change, err error) {
	now, _ := account.InOneSet(s.Limiter, func() (api.Customer, error) { return s.entryOf(c) }) // fails only if a reload has just removed the key
	from := s.callerOf(r)
	record := func(e audit.Event) {
		e.Customer, e.Err = now.Customer, err
		from.Record(e)
	}
	if c.Clear {
		record(audit.Event{Action: audit.Clear})
		return
	}
	if c.Plan != nil {
		record(audit.Event{Action: audit.Plan, Details: []any{"plan", *c.Plan}})
	}
	switch {
	case c.Blocked == nil:
	case *c.Blocked == "":
		record(audit.Event{Action: audit.Unblock})
	case now.BlockedUntil != nil: // this may be a longer block that has stayed
		record(audit.Event{Action: audit.Block, Details: []any{"blocked", now.Blocked, "blocked_until", *now.BlockedUntil}})
	default:
		record(audit.Event{Action: audit.Block, Details: []any{"blocked", cmp.Or(now.Blocked, *c.Blocked)}})
	}
	for _, limit := range slices.Sorted(maps.Keys(c.Overrides)) {
		e := overrideEvent(limit, c.Overrides[limit])
		if i := slices.IndexFunc(now.Overrides, func(o api.PlanNumber) bool { return o.Limit == limit }); i >= 0 && now.Overrides[i].Until != nil {
			e.Details = append(e.Details, "until", *now.Overrides[i].Until)
		}
		record(e)
	}
}

func overrideEvent(limit string, o *account.Override) audit.Event {
	e := audit.Event{Action: audit.Override, Limit: limit}
	switch {
	case o == nil:
		e.Details = []any{"removed", true}
		return e
	case o.Special == ledger.Unlimited:
		e.Details = []any{"unlimited", true}
	case o.Special == ledger.Zero || o.Capacity > 0:
		e.Amount = &o.Capacity
	}
	if o.Rate != (crdt.Rate{}) {
		e.Details = append(e.Details, "refill_rate", o.Rate.String())
	}
	return e
}

// erasedName returns a customer such as org=acme with the hash of its value. The log outlives an
// erasure, so it must not get the name.
func (s *API) erasedName(customer string) string {
	name, value, _ := strings.Cut(customer, "=")
	for _, l := range s.Limiter.InForce().All {
		for i, part := range key.Parts(l.KeySpec) {
			if part.Hash && strings.EqualFold(l.Keys[i], name) && key.IsHash(value) {
				return name + "=" + key.HashPrefix + value
			}
		}
	}
	return name + "=" + key.HashPrefix + string(key.AppendHash(nil, value))
}

// recordExport records the first page of an export. limit is empty for the list of plans.
func (s *API) recordExport(r *http.Request, limit string, details ...any) {
	if r.Method != http.MethodHead {
		s.record(r, audit.Event{Action: audit.Export, Limit: limit, Details: details})
	}
}

// recordImport records an import, unless it was rejected.
func (s *API) recordImport(r *http.Request, customers int, receipt durable.Receipt, err error) {
	if receipt.Nodes > 0 {
		s.record(r, audit.Event{Action: audit.Import, Amount: new(int64(customers)), Err: err})
	}
}

// recordBackup also records a backup that has failed, as the caller may have received a part of it.
func (s *API) recordBackup(r *http.Request, err error) {
	s.record(r, audit.Event{Action: audit.Backup, Err: err})
}

// recordRestore records a restore that has merged all or a part of its file.
func (s *API) recordRestore(r *http.Request, done *api.Restored, err error) {
	if err == nil || !done.Time.IsZero() {
		s.record(r, audit.Event{Action: audit.Restore, Amount: new(int64(done.Buckets)), Err: err,
			Details: []any{"from_cluster", done.Cluster, "made", done.Time, "dropped", done.Dropped}})
	}
}
