package token

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/textproto"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/jwks"
)

const (
	refreshEvery = 5 * time.Minute
	minRefresh   = 10 * time.Second // minimum time before a token with an unknown key can trigger another refresh
)

// state is a snapshot of the jwt config and its keys. It is immutable, except for the contents of its cache.
type state struct {
	cfg     *config.JWT
	carrier Carrier
	needs   []string

	fetched  fetched
	fromFile []jwks.Key
	keys     []jwks.Key // the configured secrets, and the keys from the file and the URL
	cache    *cache
}

// newState returns a state without keys.
func newState(cfg *config.JWT) state {
	carrier, attribute := Carrier{Cookie: cfg.Cookie}, api.AttrCookie+cfg.Cookie
	if cfg.Cookie == "" {
		carrier.Header = textproto.CanonicalMIMEHeaderKey(cmp.Or(cfg.Header, "Authorization"))
		attribute = api.AttrHeader + strings.ToLower(carrier.Header)
	}
	needs := []string{attribute, api.AttrPeer, api.AttrHeader + "x-forwarded-for"}
	return state{cfg: cfg, carrier: carrier, needs: needs}
}

// Configure applies a jwt section, which may be nil, and signals Run to refresh the keys. It reads files, but does not contact the issuer.
func (v *Verifier) Configure(cfg *config.JWT) {
	v.mu.Lock()
	defer v.mu.Unlock()
	defer notify(v.changed)
	before := v.state.Load()
	switch {
	case cfg == nil:
		v.state.Store(nil)
		return
	case before != nil && reflect.DeepEqual(before.cfg, cfg):
		return
	}
	next := newState(cfg)
	next.fromFile, _ = readKeys(cfg.KeysFile) // the next refresh reports any error
	if before != nil && before.cfg.KeysURL == cfg.KeysURL {
		next.fetched = before.fetched
	} else {
		next.fetched = loadFetched(v.file, cfg.KeysURL)
	}
	v.install(next)
}

// Open sets the file that stores the issuer's keys across restarts, and loads the keys from it. If file is empty, keys are not stored.
func (v *Verifier) Open(file string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.file = file
	if current := v.state.Load(); current != nil {
		next := *current
		next.fetched = loadFetched(file, next.cfg.KeysURL)
		v.install(next)
	}
}

// install makes next the current state, after combining its keys from all sources. It discards the token cache if any key was removed. The caller
// must hold mu.
func (v *Verifier) install(next state) {
	before := next.keys
	next.keys = nil
	for _, secret := range next.cfg.Secrets {
		next.keys = append(next.keys, jwks.Secret([]byte(secret)))
	}
	next.keys = slices.Concat(next.keys, next.fromFile, next.fetched.keys)
	isRemoved := func(k jwks.Key) bool { return !slices.ContainsFunc(next.keys, k.Equal) }
	if next.cache == nil || slices.ContainsFunc(before, isRemoved) {
		next.cache = newCache()
	}
	v.state.Store(&next)
}

// IsReady reports whether the node can start serving. It is false only while the node has no keys from its issuer, and the first attempt to fetch
// them has not finished.
func (v *Verifier) IsReady() bool {
	s := v.current()
	return s == nil || s.cfg.KeysURL == "" || s.fetched.keys != nil || v.attempted.Load()
}

// Run refreshes the keys until ctx ends: every five minutes, after Configure, and after a token with an unknown key.
func (v *Verifier) Run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-v.changed:
		default:
		}
		began := time.Now()
		if err := v.Refresh(ctx); err != nil && ctx.Err() == nil {
			v.log.Warn("jwt: cannot refresh the keys; the last good ones stay in use", "err", err)
		}
		v.attempted.Store(true)
		v.awaitRefresh(ctx, began)
	}
}

func (v *Verifier) awaitRefresh(ctx context.Context, last time.Time) {
	due := time.NewTimer(refreshEvery)
	defer due.Stop()
	for {
		select {
		case <-v.unknownKey:
			due.Reset(time.Until(last.Add(minRefresh)))
		case <-due.C:
			return
		case <-v.changed:
			return
		case <-ctx.Done():
			return
		}
	}
}

// Refresh reloads the key file, and fetches the issuer's keys. If a source fails, its previous keys stay in use.
func (v *Verifier) Refresh(ctx context.Context) error {
	s := v.current()
	if s == nil {
		return nil
	}
	s.cache.dropExpired(time.Now())
	fromFile, fileErr := readKeys(s.cfg.KeysFile)
	fromURL, urlErr := fetch(ctx, v.transport, s.cfg.KeysURL)

	v.mu.Lock()
	file, current := v.file, v.state.Load()
	if current == nil || current.cfg != s.cfg { // the config has changed meanwhile, which triggers another refresh
		v.mu.Unlock()
		return nil
	}
	next := *current
	if fileErr == nil {
		next.fromFile = fromFile
	}
	if urlErr == nil {
		next.fetched = fromURL
	}
	v.install(next)
	v.mu.Unlock()

	if err := fromURL.save(file); err != nil {
		v.log.Warn("jwt: cannot save the issuer's keys, so a restart needs the issuer", "err", err)
	}
	return errors.Join(fileErr, urlErr)
}

// readKeys reads the key set in a file. If path is empty, it returns no keys and no error.
func readKeys(path string) ([]jwks.Key, error) {
	if path == "" {
		return nil, nil
	}
	text, err := config.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("jwks_file: %w", err)
	}
	keys, err := jwks.Parse(text, jwks.FromFile)
	if err != nil {
		return nil, fmt.Errorf("jwks_file: %w", err)
	}
	return keys, nil
}
