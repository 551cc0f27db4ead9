package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/inbound"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/request/observed"
)

const observeHelp = `expected ?status=404, or the body {"responses":[{"status":404,"request":"peer=203.0.113.7&path=%2Flogin"}]}`

// observe is POST /v1/observe/{limit}/{key}?status=404, which reports a response to the limits
// whose count_when has a status. It names the request as a take does if it has a key or a
// description, and otherwise as a check does. Without a status, its body is a batch.
func (s *API) observe(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	name, text, err := bucketPath(r, rest)
	if err != nil {
		return 0, err
	}
	args, err := readQueryArgs(r)
	if err != nil {
		return 0, err
	}
	if len(args) == 0 && text == "" {
		return s.observeBatch(w, r, name)
	}
	status, _ := strconv.Atoi(args.Value("status"))
	if err := checkStatus(status); err != nil {
		return 0, err
	}
	c := calls.Get().(*call)
	defer calls.Put(c)
	c.req, c.request = decision.Request{Name: name, Key: text, Example: observeExample}, r
	if err := s.identify(c, slices.DeleteFunc(args, func(a decision.Arg) bool { return a.Name == "status" })); err != nil {
		return 0, err
	}
	counted, err := s.decisions.Observe(&c.req, status)
	if err != nil {
		return 0, err
	}
	return reply(w, observed.Result{Counted: counted})
}

func checkStatus(status int) error {
	if status < 100 || status > 599 {
		return api.Refuse("status must be that of the response, from 100 to 599; %s", observeHelp)
	}
	return nil
}

func observeExample(_ decision.Op, name string, keys []string) string {
	example := "/v1/observe/" + name + "?status=404"
	for _, k := range keys {
		example += "&" + k + "=…"
	}
	return example
}

// identify gives c.req the keys and the attributes of the request that was answered. args are the
// parameters of its take.
func (s *API) identify(c *call, args decision.Args) error {
	description, err := caller.Single(c.request, requestHeader)
	switch {
	case err != nil:
		return err
	case description != "":
		if err := c.described.SetDescription(description); err != nil {
			return err
		}
		c.req.Middleware = true
		c.source.Bind(&c.req, c.described, s.trust(), s.readsOwnKeys(c))
	case c.req.Key == "" && len(args) == 0:
		checked, _ := s.checked(c.request)
		c.source.Bind(&c.req, checked, s.trust(), true)
	}
	return s.decisions.Parse(&c.req, args)
}

// observeBatch counts the responses in the body. It validates all of them first.
func (s *API) observeBatch(w http.ResponseWriter, r *http.Request, name string) (int, error) {
	body, err := readBody(w, r)
	if err != nil {
		return 0, err
	}
	var batch observed.Batch
	if err := readJSON(body, &batch, observeHelp); err != nil {
		return 0, err
	}
	if len(batch.Responses) > observed.MaxBatch {
		return 0, api.Refuse("the batch has more than %d responses; split it", observed.MaxBatch)
	}
	requests := make([]caller.Request, len(batch.Responses))
	for i, response := range batch.Responses {
		if err = checkStatus(response.Status); err == nil {
			err = requests[i].SetDescription(response.Request)
		}
		if err != nil {
			return 0, fmt.Errorf("responses[%d]: %w", i, err)
		}
	}
	named := decision.Request{Name: name}
	if _, err := s.decisions.Observe(&named, 0); err != nil {
		return 0, err
	}
	result := observed.Result{Limits: s.observers(&named)}
	var source inbound.Source
	for i, response := range batch.Responses {
		req := named
		source.Bind(&req, requests[i], s.trust(), true)
		counted, _ := s.decisions.Observe(&req, response.Status) // it fails only for an unknown name
		result.Counted += counted
	}
	return reply(w, result)
}

// observers describes the limits of a request that count by status.
func (s *API) observers(req *decision.Request) []observed.Limit {
	all := []observed.Limit{}
	for _, l := range s.decisions.Limits(req) {
		if l.CountWhen == nil || l.CountWhen.Statuses == nil {
			continue
		}
		spec := caller.ParseSpec(l.Key)
		o := observed.Limit{Name: l.Name, Statuses: l.CountWhen.Statuses, Key: spec.Needs(), Conditions: l.Rule.Needs()}
		if key.HasClaim(l.KeySpec) {
			o.Key = slices.Concat(o.Key, s.trust().Tokens.Needs())
		}
		if l.Rule.ReadsClaims() {
			o.Conditions = slices.Concat(o.Conditions, s.trust().Tokens.Needs())
		}
		if s.Limiter.Denials().Logs() { // the line about a ban names its request
			o.Logged = []string{api.AttrMethod, api.AttrPath}
		}
		if !key.HasClaim(l.KeySpec) && !l.Rule.ReadsClaims() { // claims need the value of the token's header
			o.PresenceOnly = match.PresenceOnly(l.Rule)
		}
		all = append(all, o)
	}
	return all
}
