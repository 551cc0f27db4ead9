package openclaw

import (
	"net"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/rewrite"
)

// survey is what the provisioned routes of a server mean for the module. It assumes that any
// matcher may match.
type survey struct {
	server    *caddyhttp.Server
	upstreams []upstream
	prefixes  map[*Handler][]string // for each limit, the path prefixes that are stripped before it
}

type upstream struct {
	address string
	limited bool // a request can pass a limit on its way here
}

// trail is what a request may have passed.
type trail struct {
	limited  bool
	prefixes []string
	invoked  []string // named routes, which can invoke each other
}

func surveyOf(server *caddyhttp.Server) *survey {
	s := &survey{server: server, prefixes: map[*Handler][]string{}}
	s.visitBlock(server.Routes, server.Errors, trail{})
	return s
}

// visitBlock is visitRoutes with error routes, which can follow any limit in the block.
func (s *survey) visitBlock(routes caddyhttp.RouteList, onError *caddyhttp.HTTPErrorConfig, t trail) bool {
	limitsBefore := len(s.prefixes)
	limited := s.visitRoutes(routes, t)
	if onError != nil {
		t.limited = limited || len(s.prefixes) > limitsBefore
		s.visitRoutes(onError.Routes, t)
	}
	return limited
}

// visitRoutes reports whether a request that continues after the routes may have passed a limit.
func (s *survey) visitRoutes(routes caddyhttp.RouteList, t trail) bool {
	var group string
	var entry trail // the routes of a group, such as handle blocks, exclude each other, so they share it
	for _, route := range routes {
		if route.Group == "" || route.Group != group {
			group, entry = route.Group, t
		}
		exit := entry
		for _, handler := range route.Handlers {
			exit = s.visitHandler(handler, exit)
		}
		if !route.Terminal {
			t.limited = t.limited || exit.limited
			t.prefixes = exit.prefixes
		}
	}
	return t.limited
}

func (s *survey) visitHandler(handler caddyhttp.MiddlewareHandler, t trail) trail {
	switch h := handler.(type) {
	case *Handler:
		t.limited = true
		s.prefixes[h] = append(s.prefixes[h], t.prefixes...)
	case *rewrite.Rewrite:
		if h.StripPathPrefix != "" {
			t.prefixes = append(slices.Clip(t.prefixes), h.StripPathPrefix)
		}
	case *caddyhttp.Subroute:
		t.limited = s.visitBlock(h.Routes, h.Errors, t)
	case *caddyhttp.Invoke:
		if route := s.server.NamedRoutes[h.Name]; route != nil && !slices.Contains(t.invoked, h.Name) {
			inner := t
			inner.invoked = append(slices.Clip(t.invoked), h.Name)
			t.limited = s.visitRoutes(caddyhttp.RouteList{*route}, inner)
		}
	case *reverseproxy.Handler:
		for _, u := range h.Upstreams {
			s.upstreams = append(s.upstreams, upstream{u.Dial, t.limited})
		}
		if records, ok := h.DynamicUpstreams.(*reverseproxy.AUpstreams); ok {
			s.upstreams = append(s.upstreams, upstream{net.JoinHostPort(records.Name, records.Port), t.limited})
		}
		for _, response := range h.HandleResponse {
			s.visitRoutes(response.Routes, t)
		}
	}
	return t
}
