package ctl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/tools"
)

type explainCmd struct {
	File   string       `arg:"" help:"Config file."`
	Limit  string       `arg:"" optional:"" help:"Name of a limit or group (default: all limits)."`
	Method string       `short:"X" default:"GET" placeholder:"METHOD" help:"Method of the request (default ${default})."`
	URL    string       `name:"url" default:"/" placeholder:"URL|PATH" help:"URL of the request, or its path and query (default ${default})."`
	Host   string       `placeholder:"HOST" help:"Host of the request (default: that of --url, otherwise unknown)."`
	Header cli.Repeated `short:"H" placeholder:"'NAME: VALUE'" help:"Request header. Repeat the flag for more headers."`
	IP     string       `name:"ip" default:"192.0.2.1" placeholder:"ADDRESS" help:"Address of the client, or of a trusted proxy that sends X-Forwarded-For (default ${default})."`
}

func (*explainCmd) Help() string {
	return `The command evaluates each limit's when, unless and key settings as a proxy check would. It reads only the config file and calls
no node, so it does not consider usage, plans or blocks. To verify a token, it may fetch the issuer's keys.`
}

func (*explainCmd) Examples() string {
	return `openclaw-edge explain edge.yaml site --method POST --url /login
openclaw-edge explain edge.yaml --url 'https://api.example.com/v1/users?api_key=k1' -H 'X-User-ID: Ann' -o json`
}

func (c *explainCmd) Run(s *session) error {
	r, err := c.request()
	if err != nil {
		return usageError{err}
	}
	cfg, warnings, err := config.Read(c.File)
	for _, w := range warnings {
		fmt.Fprintln(s.errs, w)
	}
	if err != nil {
		return err
	}
	limits, err := tools.Explain(cfg, c.Limit, r)
	if err != nil {
		return err
	}
	if s.json {
		return json.NewEncoder(s.out).Encode(map[string]any{"limits": limits})
	}
	for i := range limits {
		s.say("%s: %s", limits[i].Limit, verdictOf(&limits[i]))
		for _, reason := range limits[i].Reasons {
			s.say("  %s", reason)
		}
		if then := limits[i].Then; then != nil {
			s.say("  then spends %s", strings.Join(then, ", then "))
		}
		if steps := limits[i].LockoutStepsSeconds; steps != nil {
			s.say("  exceeding the limit locks the key out for %s", lockouts(steps))
		}
	}
	return nil
}

func verdictOf(e *tools.Explanation) string {
	switch {
	case !e.Applies:
		return "skipped"
	case e.Error != "":
		return "applies, but rejects the request: " + e.Error
	case e.Exempt:
		return "applies, but the key " + name(e.Key) + " is exempt"
	case e.Shadow:
		return "applies in shadow mode, with the key " + name(e.Key)
	}
	return "applies, with the key " + name(e.Key)
}

// request returns the request that the flags describe. The URL is not parsed, so that an unusual
// spelling reaches the conditions unchanged.
func (c *explainCmd) request() (*http.Request, error) {
	address, ok := api.ParseAddr(c.IP)
	if !ok {
		return nil, fmt.Errorf("--ip %q: expected an IP address, such as 203.0.113.7", api.Redact(c.IP))
	}
	r := &http.Request{Method: strings.ToUpper(c.Method), RequestURI: c.URL, Header: http.Header{}, RemoteAddr: netip.AddrPortFrom(address, 0).String()}
	if !strings.HasPrefix(c.URL, "/") {
		scheme, rest, _ := strings.Cut(c.URL, "://")
		if rest == "" || !strings.EqualFold(scheme, "http") && !strings.EqualFold(scheme, "https") {
			return nil, fmt.Errorf("--url %q: expected a path such as /login, or a URL such as https://example.com/login", api.Redact(c.URL))
		}
		r.Host = rest[:strings.IndexAny(rest+"/", "/?#")]
	}
	for _, line := range c.Header {
		header, value, ok := strings.Cut(line, ":")
		if !ok || !config.IsHeaderName(header) {
			return nil, errors.New("--header: expected NAME: VALUE, such as 'X-User-ID: ann'")
		}
		r.Header.Add(header, strings.TrimSpace(value))
	}
	r.Host = cmp.Or(c.Host, r.Header.Get("Host"), r.Host)
	return r, nil
}
