package ctl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/node/api"
)

// maxAnswer is the maximum number of bytes that are read from a response. A hundred members, limits
// or keys take only a few kilobytes.
const maxAnswer = 64 << 20

// session holds the state of one run of the program, which talks to one node.
type session struct {
	ctx  context.Context // canceled by Ctrl-C
	out  io.Writer
	errs io.Writer
	json bool
	csv  bool
	live bool // out is a terminal, so lines can be overwritten

	liveErrs bool        // errs is a terminal, and shows progress
	header   http.Header // added to every request
	confirm  string      // see confirmFlag
	actor    string

	lacks string // what the node has said that its data lacks; the command has warned of it

	hasDefaultTimeout bool // the user has not set --timeout

	flags   *flags
	base    string // http://HOST:PORT; "" while no node runs in --data-dir
	notice  string // names a node that the user has not chosen; printed before the first request
	timeout time.Duration
	who     *identity
	tokens  tokens
	http    *http.Client
}

func newSession(ctx context.Context, f *flags, out, errs io.Writer) (*session, error) {
	s := &session{
		ctx: ctx, out: out, errs: errs, json: f.Output == "json", csv: f.Output == "csv",
		flags: f, actor: f.Actor, timeout: f.Timeout,
	}
	s.live, s.liveErrs = !s.json && isTerminal(out), isTerminal(errs)
	return s, s.chooseNode()
}

// chooseNode sets the address and the credentials of the node that the flags mean. A missing node
// is no error here, because some commands need none.
func (s *session) chooseNode() error {
	f := s.flags
	scheme := "http://"
	if f.TLSCA != "" || f.TLSCert != "" {
		scheme = "https://"
	}
	addr, dir := f.Addr, f.DataDir
	local := findLocalNode(s.ctx, f)
	switch {
	case local != nil:
		dir = local.dir
		if addr == autoAddr || local.Fingerprint != "" {
			addr = local.url()
		}
		if f.Addr == autoAddr && f.DataDir == "" && "http://"+local.HTTP != defaultAddr {
			s.notice = fmt.Sprintf("using the node at %s, whose data directory is %s", addr, dir)
		}
	case addr == autoAddr && f.namesDataDir():
		return nil
	case addr == autoAddr:
		addr = defaultAddr
	}
	base, err := baseURL(addr, scheme)
	if err != nil {
		return err
	}
	config, who, err := f.tls()
	if err != nil {
		return err
	}
	if local != nil && local.Fingerprint != "" {
		local.trust(config, who)
	} else if who.pair != nil && onThisMachine(base) {
		who.trustOwnCertificate(config, base)
	}
	t := http.DefaultTransport.(*http.Transport).Clone()
	t.TLSClientConfig = config
	t.Proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Scheme == "http" || local != nil { // bypass proxies for plain HTTP, because a proxy could read the token
			return nil, nil
		}
		return http.ProxyFromEnvironment(r)
	}
	s.base = base
	s.who = who
	s.tokens = findTokens(dir, base)
	if local != nil {
		s.tokens.avoidRotation(dir)
	}
	s.http = &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return nil
}

// requireNode precedes each request. It looks for a missing node again, because observe may start
// before its node.
func (s *session) requireNode() error {
	if s.base == "" {
		if err := s.chooseNode(); err != nil {
			return err
		}
	}
	if s.base == "" {
		return noNodeIn(s.flags.DataDir)
	}
	if s.notice != "" {
		fmt.Fprintln(s.errs, "openclaw-edge:", s.notice)
		s.notice = ""
	}
	return nil
}

func isTerminal(w io.Writer) bool {
	file := cli.File(w)
	return file != nil && term.IsTerminal(int(file.Fd()))
}

// trustThisMachine disables certificate verification if the node's address is on this machine. The
// node's certificate is issued for the name that other hosts use, so it would not match a loopback
// address.
func (s *session) trustThisMachine() {
	if onThisMachine(s.base) {
		c := s.http.Transport.(*http.Transport).TLSClientConfig
		c.InsecureSkipVerify, c.VerifyConnection = true, nil
	}
}

// baseURL returns the base URL for addr, which is a URL, HOST:PORT or :PORT. The last two forms get
// the given scheme.
func baseURL(addr, scheme string) (string, error) {
	full := addr
	if !strings.Contains(addr, "://") {
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			return "", usageError{fmt.Errorf("--addr %q: expected HOST:PORT or a URL, such as 127.0.0.1:8080 or https://edge-1.example", addr)}
		}
		if host == "" {
			host = "127.0.0.1"
		}
		full = scheme + net.JoinHostPort(host, port)
	}
	u, err := url.Parse(full)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" || u.RawQuery != "" {
		return "", usageError{fmt.Errorf("--addr %q: expected HOST:PORT or a URL, such as 127.0.0.1:8080 or https://edge-1.example", addr)}
	}
	return strings.TrimSuffix(u.String(), "/"), nil
}

// problem is an error response from the node.
type problem struct {
	status int
	body   []byte
	detail string   // the node's error message
	code   api.Code // empty if the error is from a proxy
	advice string   // advice that this program adds
}

func (p *problem) Error() string {
	if p.advice == "" {
		return p.detail
	}
	return p.detail + "\n" + p.advice
}

// notConnectedError means that a request was not sent.
type notConnectedError struct{ error }

func (e notConnectedError) Unwrap() error { return e.error }

// request is what a command sends to the node.
type request struct {
	method, path string
	header       http.Header
	body         io.Reader
}

// call is a shorthand for the do method, for a request without a body.
func (s *session) call(method, path string) (status int, body []byte, err error) {
	return s.do(request{method: method, path: path})
}

// do sends a request to the node and reads the response. A success and a denied take return a nil
// error. Any other outcome is an error that says what to do.
func (s *session) do(r request) (status int, body []byte, err error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.timeout)
	defer cancel()
	return s.exchange(ctx, r)
}

// exchange is like do, with a context in place of the session's timeout.
func (s *session) exchange(ctx context.Context, r request) (status int, body []byte, err error) {
	resp, err := s.send(ctx, r)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	return s.receive(r, resp)
}

// send sends a request with its token.
func (s *session) send(ctx context.Context, r request) (*http.Response, error) {
	if err := s.requireNode(); err != nil {
		return nil, err
	}
	if s.confirm != "" && r.method != http.MethodGet {
		r.path = withParam(r.path, "confirm="+s.confirm)
	}
	req, err := http.NewRequestWithContext(ctx, r.method, s.base+r.path, r.body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", userAgent)
	maps.Copy(req.Header, s.header)
	maps.Copy(req.Header, r.header)
	if s.actor != "" {
		req.Header.Set(api.HeaderActor, url.PathEscape(s.actor))
	}
	if token := s.tokens.of(r.method, r.path); token.text != "" {
		req.Header.Set("Authorization", "Bearer "+token.text)
	}
	resp, err := s.http.Do(req)
	if err != nil {
		why := s.unreachable(orTimeout(ctx, err))
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
			why = notConnectedError{why}
		}
		return nil, why
	}
	if missing := resp.Header.Get(api.HeaderPartial); missing != "" && resp.StatusCode == http.StatusOK && missing != s.lacks {
		s.lacks = missing
		s.warn("this node's data may be incomplete: %s", missing)
	}
	return resp, nil
}

// receive reads a response in JSON.
func (s *session) receive(r request, resp *http.Response) (status int, body []byte, err error) {
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return 0, nil, s.unreachable(err)
	}
	// A response means that the server has accepted the client's TLS identity.
	s.who.asked.Store(false)
	if strings.HasPrefix(string(body), "Client sent an HTTP request to an HTTPS server") { // the message of net/http's server
		if t := s.tokens.operator; t.text == "" && strings.HasSuffix(t.from, "operator.token") {
			return 0, nil, fmt.Errorf("%s requires TLS\nRun this command as root, to read the node's data directory, or set --addr and --tls-ca", s.base)
		}
		return 0, nil, fmt.Errorf("%s requires TLS\nUse --addr %s", s.base, strings.Replace(s.base, "http://", "https://", 1))
	}
	if resp.StatusCode == http.StatusNoContent && strings.HasPrefix(r.path, "/v1/refund/") {
		return resp.StatusCode, nil, nil
	}
	if !json.Valid(body) {
		if resp.StatusCode == http.StatusRequestEntityTooLarge {
			return 0, nil, fmt.Errorf("a proxy at %s returned %s; raise its limit for request bodies, or set --addr to a node", s.base, resp.Status)
		}
		return 0, nil, fmt.Errorf("%s returned %s with a body that is not JSON; check that --addr is a node's HTTP API", s.base, resp.Status)
	}
	kind := resp.Header.Get("Content-Type")
	if resp.StatusCode < 300 || resp.StatusCode == http.StatusTooManyRequests && !strings.HasPrefix(kind, "application/problem+json") {
		return resp.StatusCode, body, nil
	}
	var said struct {
		Detail string
		Code   api.Code
	}
	if err := json.Unmarshal(body, &said); err != nil || said.Detail == "" {
		return 0, nil, fmt.Errorf("%s returned %s without an error message; check that --addr is a node's HTTP API", s.base, resp.Status)
	}
	return 0, nil, &problem{resp.StatusCode, body, said.Detail, said.Code, s.advice(resp.StatusCode, said.Code, r.method, r.path)}
}
