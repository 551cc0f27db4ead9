package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/view"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
)

// topUp handles POST /v1/topup/{limit}/{key}?tokens=50, which adds tokens to the key's quota until
// its window ends.
func (s *API) topUp(w http.ResponseWriter, c *call) (int, error) {
	if err := s.confirmSecret(c.request.Context(), &c.req, &c.res); err != nil {
		return 0, err
	}
	a := c.res.Tightest()
	id := headerKey(c.request)
	event := s.decisions.Event(audit.TopUp, a, c.req.Key)
	out, err := s.accounts.TopUp(c.request.Context(), account.TopUp{Limit: a.Limit.Name, Key: a.Key, ID: id, Tokens: a.Cost, Set: c.req.Set})
	s.recordGrant(c.request, event, &out, err)
	if err != nil {
		return 0, err
	}
	return s.writeGranted(w, &c.res, &out)
}

// revoke handles DELETE /v1/topup/{limit}/{key}?id=ID.
func (s *API) revoke(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	req := decision.Request{Op: decision.TopUp, Missing: decision.MissingIsZero, Example: pathExample}
	var res decision.Result
	args, err := readParams(w, r)
	if err == nil {
		req.Name, req.Key, err = bucketPath(r, rest)
	}
	if err != nil {
		return 0, err
	}
	id := args.Value("id")
	if id == "" {
		return 0, api.Refuse("id is missing; add ?id=ID with the id from the top-up response (the top-up's Idempotency-Key)")
	}
	if err = s.decisions.Parse(&req, slices.DeleteFunc(args, func(a decision.Arg) bool { return strings.EqualFold(a.Name, "id") })); err == nil {
		err = s.decisions.Do(&req, &res)
	}
	if err == nil {
		err = s.confirmSecret(r.Context(), &req, &res)
	}
	if err != nil {
		return 0, err
	}
	if req.HasCost || req.Amounts != nil {
		return 0, api.Refuse("a top-up cannot be partially revoked; omit the amount")
	}
	event := s.decisions.Event(audit.Revoke, res.Tightest(), req.Key)
	out, err := s.accounts.Revoke(r.Context(), account.TopUp{Limit: res.Tightest().Limit.Name, Key: res.Tightest().Key, ID: id})
	s.recordGrant(r, event, &out, err)
	if err != nil {
		return 0, err
	}
	return s.writeGranted(w, &res, &out)
}

func (s *API) writeGranted(w http.ResponseWriter, res *decision.Result, out *account.Granted) (int, error) {
	assumed := res.AssumedSecret() || out.Again && res.UnusedSecret()
	s.decisions.Refresh(res)
	b := &res.Buckets[0]
	return reply(w, api.ToppedUp{
		Limit: b.Limit.Name, Key: res.Tightest().Key, Tokens: out.Tokens, ToppedUp: b.ToppedUp.Tokens(),
		Remaining: b.Level.Whole(), Capacity: b.Limit.Base().Tokens(), Quota: view.Quota(b.Limit),
		ID: out.ID, Again: out.Again, Idempotent: out.Idempotent, Revoked: out.Revoked, Nodes: out.Nodes, ReadAs: readAs(assumed), DebtPaid: out.DebtPaid,
	})
}

// listTopUps handles GET /v1/topup/{limit}/{key}?after=ID.
func (s *API) listTopUps(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	req := decision.Request{Op: decision.TopUp, Missing: decision.MissingIsZero, Example: pathExample}
	args, err := readParams(w, r)
	if err == nil {
		req.Name, req.Key, err = bucketPath(r, rest)
	}
	if err == nil {
		err = account.AwaitStart(r.Context(), s.accounts) // a partial list would look like a lost payment
	}
	if err != nil {
		return 0, err
	}
	var after string
	if !decision.HasName(s.decisions.ArgNames(&req), "after") { // a configured key named "after" takes precedence over the cursor
		after = args.Value("after")
		args = slices.DeleteFunc(args, func(a decision.Arg) bool { return strings.EqualFold(a.Name, "after") })
	}
	var res decision.Result
	if err = s.decisions.Parse(&req, args); err == nil {
		err = s.decisions.Prepare(&req, &res)
	}
	if err != nil {
		return 0, err
	}
	if req.HasCost || req.Amounts != nil {
		return 0, api.Refuse("GET only lists top-ups; use POST to add one, or omit the amount")
	}
	a := &res.Asks()[0]
	page := s.accounts.TopUpsAfter(a.Limit, a.Key, after)
	page.ReadAs = readAs(res.AssumedSecret())
	return reply(w, page)
}

func (s *API) latestTopUps(keys []view.Key) map[string][]api.TopUp {
	all := map[string][]api.TopUp{}
	for i := range keys {
		if latest := s.accounts.LatestTopUps(keys[i].Numbers, keys[i].Next.Key); len(latest) > 0 {
			all[keys[i].Numbers.Name] = latest
		}
	}
	return all
}
