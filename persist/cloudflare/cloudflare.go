// Package cloudflare stores values in a namespace of Cloudflare Workers KV, through its REST API.
//
// A value is stored as base64 text, as KV reads only text in bulk. Its version and size are in the
// metadata, where a listing shows them: {"v":"17","n":1234}. KV does not compare versions: the last
// write wins, and a delete removes whatever is there.
//
// Cloudflare blocks an account that makes more than 1,200 calls in five minutes. So the nodes share
// a budget of calls, and a call waits until the budget allows it. A Put is one call for 10,000
// values, a Get for 100, a List for 1,000 keys.
package cloudflare

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/cloudflare/cloudflare-go/v7/kv"
	"github.com/cloudflare/cloudflare-go/v7/option"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/dial"
)

// Config says which namespace to use, and with which token.
type Config struct {
	AccountID   string
	NamespaceID string
	Token       string       // API token with the permission "Workers KV Storage: Edit" on the account
	BaseURL     string       // the part of the URL before /accounts/…; empty for Cloudflare's API
	HTTPClient  *http.Client // if nil, the store creates a client; redirects are never followed
	// Members returns how many nodes share the account's calls. It is called before every request,
	// so it has to be fast. 0 means that it is not known yet, and calls wait. A number that is too
	// low gets all nodes blocked. nil: 1.
	Members func() int
	// CallsFile is a file that preserves this node's remaining calls across restarts. If it is "",
	// the node starts with no calls, and earns one every 0.3 s times Members.
	CallsFile string
}

// Store is a persist.Store for one KV namespace. It does not remember failures, so after an error
// the caller must wait until persist.Error.Until.
type Store struct {
	api       *kv.NamespaceService
	account   string
	namespace string
	token     string
	budget    *budget
	getBytes  int // maxGetBytes, except in tests
}

const (
	defaultURL = "https://api.cloudflare.com/client/v4"
	// lag is how long a write takes to become visible everywhere. Cloudflare documents 60 s "or
	// more", so a quarter is added as a margin.
	lag = 75 * time.Second
)

// New validates cfg and returns a Store, without calling the API. An error is a *persist.Error of
// kind Misconfigured or Denied.
func New(cfg Config) (*Store, error) {
	if problem := cfg.problem(); problem != "" {
		return nil, &persist.Error{Store: "kv", Op: "open", Kind: persist.Misconfigured, Err: errors.New(problem)}
	}
	if cfg.Token == "" || strings.ContainsFunc(cfg.Token, func(r rune) bool { return r <= ' ' || r >= 127 }) {
		return nil, &persist.Error{
			Store: "kv", Op: "open", Kind: persist.Denied,
			Err: errors.New("the API token is empty or contains whitespace or non-ASCII characters: " + checkToken),
		}
	}
	client := http.Client{Transport: newTransport()}
	if cfg.HTTPClient != nil {
		client = *cfg.HTTPClient
	}
	// A redirected PUT would become a GET, and look as if it had stored something.
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Store{
		api: kv.NewNamespaceService(
			option.WithBaseURL(strings.TrimSuffix(cmp.Or(cfg.BaseURL, defaultURL), "/")+"/"),
			option.WithAPIToken(cfg.Token),
			option.WithHTTPClient(&client),
			option.WithMaxRetries(0), // the library would sleep for the whole Retry-After, which may be minutes
		),
		account: url.PathEscape(cfg.AccountID), namespace: url.PathEscape(cfg.NamespaceID),
		token:    cfg.Token,
		budget:   newBudget(cfg.Members, cfg.CallsFile),
		getBytes: maxGetBytes,
	}, nil
}

// problem says what is wrong with cfg. It does not repeat the URL, which may contain a password.
func (cfg Config) problem() string {
	if cfg.AccountID == "" || cfg.NamespaceID == "" {
		return "account_id and namespace_id are required; copy them from the Workers KV page of the Cloudflare dashboard"
	}
	if cfg.BaseURL == "" {
		return ""
	}
	u, err := url.Parse(cfg.BaseURL)
	switch {
	case err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http":
		return "base_url is not an http or https URL; omit it, or set it to " + defaultURL
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return "base_url must not contain credentials, a query or a fragment; pass the API token in the variable named by token_env"
	}
	return ""
}

// newTransport makes a transport that opens a connection for each request. When a connection that
// was used before breaks, net/http repeats a GET by itself, and the budget would not count that.
func newTransport() *http.Transport {
	t := new(dial.Dialer).Transport()
	t.TLSHandshakeTimeout = 5 * time.Second
	t.DisableKeepAlives = true
	return t
}

// Name returns "kv".
func (s *Store) Name() string { return "kv" }

// Lag returns 75 s. KV also caches the absence of a key for that long.
func (s *Store) Lag() time.Duration { return lag }

// Close saves how many calls are left.
func (s *Store) Close() error {
	s.budget.save(true)
	return nil
}
