package model_test

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/internal/tests/model"
)

// Requests spell the limited paths in many ways. Whether an unusual spelling of an exempt path is
// exempt is not specified.
var (
	limitedPaths = []string{"/login", "/login", "/api/**", "/flats/*/lock"}
	exemptPaths  = []string{"/public/**", "/public/**", "/health"}
	requestPaths = []string{"/login", "//login", "/login/", "/LOGIN", "/%6cogin", "/public/../login", "/public/%2e%2e/login", "/logins", "/",
		"/api/v1/users", "/apis%E9", "/flats/7/lock", "/flats/7/8/lock", "/public/a.css", "/public/img/caf%E9.png", "/health"}
)

// conditions returns the value of when or unless.
func (g *generator) conditions(paths []string) (conditions []model.Condition) {
	for range pick(g, 1, 1, 2) {
		var c model.Condition
		for range pick(g, 1, 1, 2) {
			switch g.IntN(10) {
			case 0:
				c.Methods = pick(g, []string{"POST"}, []string{"GET", "PUT"})
			case 1:
				c.Hosts = pick(g, []string{"example.com"}, []string{"*.example.com", "example.org"})
			case 2:
				c.Equal, c.HeaderExpressions, c.Present = nil, nil, pick(g, []string{"X-Tier"}, []string{"X-Tier", "X-Region"})
			case 3:
				c.Present, c.HeaderExpressions, c.Equal = nil, nil, pick(g, map[string][]string{"X-Tier": {"free"}}, map[string][]string{"X-Tier": {"free"}, "X-Region": {"eu", "us"}})
			case 4:
				c.Query = pick(g, map[string][]string{"format": nil}, map[string][]string{"format": {"csv", "xml"}})
			case 5:
				c.Cookies = pick(g, map[string][]string{"beta": nil}, map[string][]string{"beta": {"on"}})
			case 6:
				c.Present, c.Equal, c.HeaderExpressions = nil, nil, map[string]string{pick(g, "X-Tier", "X-Region"): "(?i)^(FR|e)"}
			case 7:
				if g.percent(30) {
					c.HostExpression = `^(api|bad)\.?example`
				} else {
					c.PathExpression = "^" + strings.NewReplacer("/**", "(/.*)?", "*", "[^/]+").Replace(pick(g, paths...)) + "$"
				}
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
		for name, expression := range c.HeaderExpressions {
			equal = append(equal, name+": "+matchersYAML(nil, expression))
		}
		fields := slices.DeleteFunc([]string{"method: " + oneOrList("%s", c.Methods), "host: " + matchersYAML(c.Hosts, c.HostExpression),
			"path: " + matchersYAML(c.Paths, c.PathExpression), "query: " + parameterYAML(c.Query), "cookie: " + parameterYAML(c.Cookies),
			"header: " + oneOrList("%s", c.Present) + when(equal != nil, "{"+strings.Join(equal, ", ")+"}")},
			func(field string) bool { return strings.HasSuffix(field, ": ") })
		items = append(items, "{"+strings.Join(fields, ", ")+"}")
	}
	return oneOrList("%s", items)
}

func matchersYAML(values []string, expression string) string {
	var items []string
	for _, value := range values {
		items = append(items, strconv.Quote(value))
	}
	if expression != "" {
		items = append(items, "{matches: '"+expression+"'}")
	}
	return oneOrList("%s", items)
}

// parameterYAML returns the condition on at most one query parameter or cookie.
func parameterYAML(wanted map[string][]string) (text string) {
	for name, values := range wanted {
		text = name
		if values != nil {
			text = "{" + name + ": " + oneOrList("%q", values) + "}"
		}
	}
	return text
}

// withPairs appends the parameters that are not empty to a URI or a Cookie header.
func withPairs(text, separator string, parameters map[string]string) string {
	for _, name := range sortedKeys(parameters) {
		if parameters[name] != "" {
			text += separator + name + "=" + parameters[name]
		}
	}
	return text
}

// targetOf returns the path and the query, or "" if the path is not supplied.
func targetOf(a *model.Attributes) string {
	return when(a.Path != "", withPairs(a.Path+"?page=2", "&", a.Query))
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
		Host:  pick(g, "example.com", "example.com:8443", "api.example.com", "API.Example.com", "badexample.com"),
		Query: map[string]string{"format": pick(g, "", "csv", "json")}, Cookies: map[string]string{"beta": pick(g, "", "on", "off")},
		Headers: map[string]string{"X-Tier": pick(g, "", "free", "free", "paid"), "X-Region": pick(g, "", "eu", "us", "asia")}}
}

// forProxy adds the attributes that a proxy forwards, which are sometimes incomplete. It may leave
// out the keys of skipped limits, or repeat a key.
func forProxy(g *generator, c *call) {
	c.ProbeMissing, c.Attributes, c.forwarded = true, g.attributes(), g.percent(50)
	a := c.Attributes
	switch g.IntN(12) {
	case 0:
		a.Method = ""
	case 1:
		a.Host = ""
	case 2:
		if c.Keys[queryKey] == "" {
			a.Path = ""
		}
	case 3:
		if c.Repeated = pick(g, queryKey, cookieKey); c.Repeated == cookieKey {
			c.Repeated, c.Second = "", model.Keys{cookieKey: "s1"}
		}
	}
	if slices.Contains(keyNames(c.limits), model.HostKey) {
		c.Attributes.Host = c.Keys[model.HostKey]
	} else if g.percent(50) {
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
	h, uri, cookies := http.Header{}, targetOf(c.Attributes), withPairs("theme=dark", "; ", c.Attributes.Cookies)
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
			uri += strings.Repeat("&login="+url.QueryEscape(value), times)
		case cookieKey:
			cookies += "; sid=" + value + when(c.Second != nil, "; sid="+c.Second[name])
		case model.HostKey: // sent below as X-Forwarded-Host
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
	set("Cookie", cookies)
	set("X-Forwarded-Host", c.Attributes.Host)
	return h
}

// incomingRequest returns the request that a middleware sees.
func (c call) incomingRequest() *http.Request {
	r := newRequest(c.Attributes.Method, c.Attributes.Path, "")
	r.Host, r.RequestURI = c.Attributes.Host, targetOf(c.Attributes)
	r.Header.Set("Cookie", withPairs("theme=dark", "; ", c.Attributes.Cookies))
	for name, value := range c.Attributes.Headers {
		r.Header.Set(name, value)
	}
	return r
}
