package jwt

import (
	"cmp"
	"context"
	"fmt"
	"net/textproto"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/settings/jwks"
)

const (
	refreshEvery = 5 * time.Minute
	minRefresh   = 10 * time.Second // minimum time before a token with an unknown key can trigger another refresh
	reloadWait   = 3 * time.Second  // how long a reload waits for the keys; less than its callers wait
)

// state is a snapshot of the jwt config and its keys. It is immutable, except for the contents of
// its cache.
type state struct {
	cfg     *config.JWT
	carrier Carrier
	needs   []string

	sources  []source
	fromFile []jwks.Key
	fileErr  error      // why the file could not be read at the last refresh
	keys     []jwks.Key // the configured secrets, and the keys from the file and the sources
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

// inherit gives the state new sources, with the known keys that are meant for them.
func (s *state) inherit(known []fetched) {
	s.sources = sourcesOf(s.cfg)
	for i := range s.sources {
		s.sources[i].inherit(known)
	}
}

// lacksKeys reports whether a source has no keys of its own yet.
func (s *state) lacksKeys() bool {
	return s != nil && slices.ContainsFunc(s.sources, func(from source) bool { return !from.hasOwnKeys() })
}

// keyProblems describes the failures of the last refresh.
func (s *state) keyProblems() (all []string) {
	if s == nil {
		return nil
	}
	const kept = "cannot refresh the keys, so the last good ones stay in use: "
	if s.fileErr != nil {
		all = append(all, kept+s.fileErr.Error())
	}
	for _, from := range s.sources {
		switch {
		case from.err == nil:
		case from.keys == nil:
			all = append(all, "cannot refresh the keys of an issuer and has none, so its tokens do not count: "+from.err.Error())
		default:
			all = append(all, kept+from.err.Error())
		}
	}
	return all
}

// Configure applies a jwt section, which may be nil, and signals Run to refresh the keys. It reads
// files, but does not contact the issuer. The result is closed when that refresh has ended.
func (v *Verifier) Configure(cfg *config.JWT) (refreshed <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	defer notify(v.changed)
	before := v.state.Load()
	if before != nil && reflect.DeepEqual(before.cfg, cfg) {
		return v.nextRefresh
	}
	defer v.resetVerdict()
	if cfg == nil {
		v.state.Store(nil)
		return v.nextRefresh
	}
	var known []fetched
	if before != nil {
		for _, from := range before.sources {
			known = append(known, from.fetched)
		}
	}
	next := newState(cfg)
	next.fromFile, _ = readKeys(cfg.KeysFile) // the next refresh reports any error
	next.inherit(append(known, loadKeys(v.file)...))
	v.install(next)
	return v.nextRefresh
}

// Reload is like Configure, but waits a few seconds for the keys, and returns warnings about those
// that it did not get.
func (v *Verifier) Reload(cfg *config.JWT) (warnings []string) {
	select {
	case <-v.Configure(cfg):
		for _, problem := range v.current().keyProblems() {
			warnings = append(warnings, "jwt: "+problem)
		}
		return warnings
	case <-time.After(reloadWait):
		return []string{fmt.Sprintf("jwt: the issuer has not responded within %v; any keys that it sent before stay in use, and the log will have the result", reloadWait)}
	}
}

// Open sets the file that stores the issuers' keys across restarts, and loads the keys from it. If
// file is empty, keys are not stored.
func (v *Verifier) Open(file string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.file = file
	if current := v.state.Load(); current != nil {
		next := *current
		next.inherit(loadKeys(file))
		v.install(next)
	}
}

// install makes next the current state, after combining its keys from all sources. It discards the
// token cache if any key was removed. The caller must hold mu.
func (v *Verifier) install(next state) {
	before := next.keys
	next.keys = nil
	for _, secret := range next.cfg.Secrets {
		next.keys = append(next.keys, jwks.Secret([]byte(secret)))
	}
	next.keys = append(next.keys, next.fromFile...)
	for _, from := range next.sources {
		for _, k := range from.keys {
			k.Issuer = from.issuer
			next.keys = append(next.keys, k)
		}
	}
	isRemoved := func(k jwks.Key) bool { return !slices.ContainsFunc(next.keys, k.Equal) }
	if next.cache == nil || slices.ContainsFunc(before, isRemoved) {
		next.cache = newCache()
	}
	v.state.Store(&next)
}

// IsReady reports whether the node can start serving. It is false only while the node lacks the
// keys of an issuer, and the first attempt to fetch them has not finished.
func (v *Verifier) IsReady() bool { return v.attempted.Load() || !v.current().lacksKeys() }

// Run refreshes the keys until ctx ends: every five minutes, after Configure, after a token with an
// unknown key, and every 10 s while it lacks any.
func (v *Verifier) Run(ctx context.Context) {
	var said []string // the problems of the last refresh
	var saidAt time.Time
	for ctx.Err() == nil {
		began, ended := time.Now(), v.beginRefresh()
		problems := v.Refresh(ctx)
		if ctx.Err() == nil && (!slices.Equal(problems, said) || began.Sub(saidAt) >= refreshEvery) {
			for _, problem := range problems {
				v.log.Warn("jwt: " + problem)
			}
			said, saidAt = problems, began
		}
		v.attempted.Store(true)
		close(ended)
		v.awaitRefresh(ctx, began)
	}
}

// beginRefresh returns the channel that earlier callers of Configure wait for.
func (v *Verifier) beginRefresh() (ended chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	select {
	case <-v.changed:
	default:
	}
	ended, v.nextRefresh = v.nextRefresh, make(chan struct{})
	return ended
}

func (v *Verifier) awaitRefresh(ctx context.Context, last time.Time) {
	due := time.NewTimer(refreshEvery)
	defer due.Stop()
	if v.current().lacksKeys() {
		notify(v.unknownKey)
	}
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

// Refresh reloads the key file, and fetches the keys of all sources in parallel. It describes those
// that failed, whose previous keys stay in use.
func (v *Verifier) Refresh(ctx context.Context) (problems []string) {
	s := v.current()
	if s == nil {
		return nil
	}
	s.cache.dropExpired(time.Now())
	fromFile, fileErr := readKeys(s.cfg.KeysFile)
	sources := slices.Clone(s.sources)
	var fetches sync.WaitGroup
	for i := range sources {
		fetches.Go(func() { sources[i].refresh(ctx, v.transport) })
	}
	fetches.Wait()

	v.mu.Lock()
	file, current := v.file, v.state.Load()
	if current == nil || current.cfg != s.cfg { // the config has changed meanwhile, which triggers another refresh
		v.mu.Unlock()
		return nil
	}
	next := *current
	next.sources, next.fileErr = sources, fileErr
	if fileErr == nil {
		next.fromFile = fromFile
	}
	v.install(next)
	v.mu.Unlock()

	if slices.ContainsFunc(sources, func(from source) bool { return from.err == nil }) {
		if err := saveKeys(file, sources); err != nil {
			v.log.Warn("jwt: cannot save the issuer's keys, so a restart needs the issuer", "err", err)
		}
	}
	return next.keyProblems()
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
