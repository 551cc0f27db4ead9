package httpapi

import (
	"net/http"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/decision/inbound"
	"github.com/openclaw/edge/node/internal/request/forwarded"
)

var requestHeader = http.CanonicalHeaderKey(api.HeaderRequest)

func (s *API) trust() inbound.Trust {
	return inbound.Trust{Proxies: s.trusted, Tokens: s.Tokens}
}

// describe reads the header api.HeaderRequest, in which a middleware describes the HTTP request
// that a take is for. c.req must have its name and its key, but no parameters yet. If the limits
// need attributes that the description lacks, describe asks for them with 428.
func (s *API) describe(w http.ResponseWriter, c *call, header []string) error {
	if len(header) != 1 {
		_, err := caller.Single(c.request, requestHeader)
		return err
	}
	described := &c.described
	if err := described.SetDescription(header[0]); err != nil {
		return err
	}
	limits := s.decisions.Limits(&c.req)
	ownKeys := s.readsOwnKeys(c)
	if needs := s.trust().Needs(described, limits, ownKeys); needs != nil {
		w.Header()[api.HeaderNeeds] = []string{strings.Join(needs, ", ")}
		w.Header()[forwarded.HeaderKeyNeeds] = []string{strings.Join(s.trust().KeyNeeds(limits, ownKeys), ", ")}
		return &api.Refusal{Status: http.StatusPreconditionRequired,
			Detail: "the limits need more attributes of the request; add those in " + api.HeaderNeeds + " to " + api.HeaderRequest + " and retry"}
	}
	if described.AutoKeys() && !ownKeys {
		c.unusedKey = inbound.UnusedKey(limits)
	}
	c.req.Middleware, c.req.Preflight = true, inbound.IsSet(described, forwarded.AttrPreflight)
	c.source.Bind(&c.req, *described, s.trust(), ownKeys)
	return nil
}

// readsOwnKeys reports whether the keys of a described request are read from the description.
func (s *API) readsOwnKeys(c *call) bool {
	return c.described.AutoKeys() && (c.req.Key == "" || inbound.OwnKeys(s.decisions.Limits(&c.req)))
}
