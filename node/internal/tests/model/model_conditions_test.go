package model_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/model"
)

// Requests spell the limited paths in many ways. Whether an unusual spelling of an exempt path is exempt is not specified.
var (
	limitedPaths = []string{"/login", "/login", "/api/**", "/flats/*/lock"}
	exemptPaths  = []string{"/public/**", "/public/**", "/health"}
	requestPaths = []string{"/login", "//login", "/login/", "/LOGIN", "/%6cogin", "/public/../login", "/public/%2e%2e/login", "/logins", "/",
		"/api/v1/users", "/apis", "/flats/7/lock", "/flats/7/8/lock", "/public/a.css", "/public/img/b.png", "/health"}
)

// conditions returns the value of when or unless.
func (g *generator) conditions(paths []string) (conditions []model.Condition) {
	for range pick(g, 1, 1, 2) {
		var c model.Condition
		for range pick(g, 1, 1, 2) {
			switch g.IntN(6) {
			case 0:
				c.Methods = pick(g, []string{"POST"}, []string{"GET", "PUT"})
			case 1:
				c.Hosts = pick(g, []string{"example.com"}, []string{"*.example.com", "example.org"})
			case 2:
				c.Equal, c.Present = nil, pick(g, []string{"X-Tier"}, []string{"X-Tier", "X-Region"})
			case 3:
				c.Present, c.Equal = nil, pick(g, map[string][]string{"X-Tier": {"free"}}, map[string][]string{"X-Tier": {"free"}, "X-Region": {"eu", "us"}})
			default:
				c.Paths = slices.Compact([]string{pick(g, paths...), pick(g, paths...)})
			}
		}
		conditions = append(conditions, c)
	}
	return conditions
}

func conditionsYAML(conditions []model.Condition) string {
	var items []string
	for _, c := range conditions {
		var equal []string
		for _, name := range sortedKeys(c.Equal) {
			equal = append(equal, name+": "+oneOrList("%s", c.Equal[name]))
		}
		fields := slices.DeleteFunc([]string{"method: " + oneOrList("%s", c.Methods), "host: " + oneOrList("%q", c.Hosts), "path: " + oneOrList("%q", c.Paths),
			"header: " + oneOrList("%s", c.Present) + when(equal != nil, "{"+strings.Join(equal, ", ")+"}")},
			func(field string) bool { return strings.HasSuffix(field, ": ") })
		items = append(items, "{"+strings.Join(fields, ", ")+"}")
	}
	return oneOrList("%s", items)
}

// oneOrList is yamlList without brackets around a single value.
func oneOrList(format string, values []string) string {
	list := yamlList(format, values)
	if len(values) == 1 {
		return list[1 : len(list)-1]
	}
	return list
}

func (g *generator) attributes() *model.Attributes {
	return &model.Attributes{Method: pick(g, "GET", "POST", "POST", "DELETE"), Path: pick(g, requestPaths...),
		Host:    pick(g, "example.com", "example.com:8443", "api.example.com", "API.Example.com", "badexample.com"),
		Headers: map[string]string{"X-Tier": pick(g, "", "free", "free", "paid"), "X-Region": pick(g, "", "eu", "us", "asia")}}
}

// forProxy adds the attributes that a proxy forwards, which are sometimes incomplete. It may leave out the keys of skipped limits,
// or repeat a key.
func forProxy(g *generator, c *call) {
	c.ProbeMissing, c.Attributes, c.forwarded = true, g.attributes(), g.percent(50)
	switch a := c.Attributes; g.IntN(12) {
	case 0:
		a.Method = ""
	case 1:
		a.Host = ""
	case 2:
		if c.Keys[queryKey] == "" {
			a.Path = ""
		}
	case 3:
		c.Repeated = pick(g, queryKey, cookieKey)
	}
	if g.percent(50) {
		c.dropUnusedKeys()
	}
}

// dropUnusedKeys removes the keys that only skipped limits count by.
func (c *call) dropUnusedKeys() {
	needed := keyNames(slices.DeleteFunc(slices.Clone(c.limits), func(l model.Limit) bool { return !l.AppliesTo(c.Attributes) }))
	for name := range c.Keys {
		if !slices.Contains(needed, name) {
			delete(c.Keys, name)
		}
	}
}

// proxyHeaders returns the headers with which a proxy describes the call to /v1/check.
func (c call) proxyHeaders() http.Header {
	h, uri := http.Header{}, c.Attributes.Path
	set := func(name, value string) {
		if value != "" {
			h.Set(name, value)
		}
	}
	for name, value := range c.Keys {
		times := 1
		if name == c.Repeated {
			times = 2
		}
		switch name {
		case queryKey:
			uri += "?page=2" + strings.Repeat("&login="+url.QueryEscape(value), times)
		case cookieKey:
			set("Cookie", "theme=dark"+strings.Repeat("; sid="+value, times))
		default:
			set(keyHeaders[name], value)
		}
	}
	for name, value := range c.Attributes.Headers {
		set(name, value)
	}
	methodHeader, uriHeader := "X-Original-Method", "X-Original-URI"
	if c.forwarded {
		methodHeader, uriHeader = "X-Forwarded-Method", "X-Forwarded-Uri"
	}
	set(methodHeader, c.Attributes.Method)
	set(uriHeader, uri)
	set("X-Forwarded-Host", c.Attributes.Host)
	return h
}

// incomingRequest returns the request that a middleware sees.
func (c call) incomingRequest() *http.Request {
	r := newRequest(c.Attributes.Method, c.Attributes.Path, "")
	r.Host, r.RequestURI = c.Attributes.Host, c.Attributes.Path
	for name, value := range c.Attributes.Headers {
		r.Header.Set(name, value)
	}
	return r
}
