package exporter

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/api"
)

const (
	maxBody    = 4 << 20 // of an answer: a thousand limits in a thousand groups have a quarter
	maxMembers = 1024    // as many as a roster has
)

// name is the shape of a node's name: it becomes a label.
var name = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,128}$`)

// target is one node as it is asked.
type target struct {
	base  *url.URL
	label string // HOST:PORT
	node  string // the name that it last gave; "": none yet
	up    bool   // as last logged
	polls [results]atomic.Uint64
}

// result is what came of asking a node; a label of openclaw_exporter_polls_total.
type result int

const (
	resultOK      result = iota
	resultTimeout        // took longer than --timeout
	resultFailed         // no connection, or it broke
	resultRefused        // answered, but not with what a node answers
	results
)

func (r result) String() string { return [...]string{"ok", "timeout", "failed", "refused"}[r] }

// answer is what a node said, or why it did not.
type answer struct {
	node    string
	ready   bool
	alive   map[string]bool // members that it reaches, itself included
	members string          // the names of its roster, as one comparable value
	limits  string          // its limits and their version, the same
	took    time.Duration
	result  result
	err     error
}

// round is one look at everybody. Nobody changes it once published.
type round struct {
	at       time.Time
	names    []string          // by target: the last one known
	answers  []answer          // by target
	groups   [][]int           // of those that answered; the largest first
	disagree map[string][]bool // with most of those that answered, by what it is about
}

// watcher asks all targets, again and again. watch's goroutine owns the targets' names.
type watcher struct {
	flags
	targets []*target
	client  *http.Client
	log     *slog.Logger
	newest  atomic.Pointer[round] // nil before the first
	groups  int                   // as last logged
}

// watch looks at once, then every interval, until ctx ends.
func (w *watcher) watch(ctx context.Context) error {
	defer w.client.CloseIdleConnections()
	tick := time.NewTicker(w.Interval)
	defer tick.Stop()
	for {
		w.look(ctx)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// look asks everybody at the same time, so that a slow node delays nobody's answer.
func (w *watcher) look(ctx context.Context) {
	r := &round{names: make([]string, len(w.targets)), answers: make([]answer, len(w.targets))}
	var all sync.WaitGroup
	for i, t := range w.targets {
		all.Go(func() { r.answers[i] = w.ask(ctx, t) })
	}
	all.Wait()
	if ctx.Err() != nil {
		return // cut short by our own end: says nothing of the nodes
	}
	for i, t := range w.targets {
		a := &r.answers[i]
		if a.err == nil {
			t.node = a.node
		}
		r.names[i] = t.node
		t.polls[a.result].Add(1)
		if up := a.err == nil; up != t.up {
			t.up = up
			what := "node poll succeeded again"
			if !up {
				what = "node poll failed"
			}
			w.log.Warn(what, "target", t.label, "node", t.node, "error", a.err)
		}
	}
	r.groups, r.disagree = judge(r.answers)
	if g := len(r.groups); g != w.groups {
		w.groups = g
		w.log.Warn("number of connected node groups changed", "groups", g)
	}
	r.at = time.Now()
	w.newest.Store(r)
}

// ask makes both calls within one timeout.
func (w *watcher) ask(ctx context.Context, t *target) (a answer) {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	begin := time.Now()
	a.err = w.cluster(ctx, t, &a)
	if a.err == nil {
		a.limits, a.err = w.limits(ctx, t)
	}
	a.took = time.Since(begin)
	var no *refused
	switch {
	case a.err == nil:
	case errors.As(a.err, &no):
		a.result = resultRefused
	case ctx.Err() != nil:
		a.result = resultTimeout
	default:
		a.result = resultFailed
	}
	return a
}

// refused is an answer that no node gives.
type refused struct{ why string }

func (r *refused) Error() string { return r.why }

func (w *watcher) get(ctx context.Context, t *target, path string, into any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, t.base.JoinPath(path).String(), nil)
	if err != nil {
		return err
	}
	token, _, _ := strings.Cut(cmp.Or(os.Getenv(tokenEnv), os.Getenv(readTokenEnv)), ",") // a node's may hold the next one, too
	if token = strings.TrimSpace(token); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := w.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusUnauthorized, http.StatusForbidden:
		return &refused{fmt.Sprintf("%s returned %s; set %s to the node's read token, or %s to its API token: the value of the variable that api.read_token_env or api.token_env names in the node's config", path, resp.Status, readTokenEnv, tokenEnv)}
	default:
		return &refused{fmt.Sprintf("%s returned %s; check that --nodes lists the node's HTTP API (--http), not its metrics port", path, resp.Status)}
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody+1))
	if err != nil {
		return err
	}
	if len(body) > maxBody {
		return &refused{fmt.Sprintf("%s: response is larger than %d bytes", path, maxBody)}
	}
	if err := json.Unmarshal(body, into); err != nil {
		return &refused{fmt.Sprintf("%s: %v", path, err)}
	}
	return nil
}

// cluster reads GET /v1/cluster. Members come sorted by name.
func (w *watcher) cluster(ctx context.Context, t *target, a *answer) error {
	var c api.Cluster
	if err := w.get(ctx, t, "/v1/cluster", &c); err != nil {
		return err
	}
	if !name.MatchString(c.Node) || len(c.Members) > maxMembers {
		return &refused{fmt.Sprintf("/v1/cluster: invalid node name (%.40q) or too many members (%d)", c.Node, len(c.Members))}
	}
	a.node, a.ready, a.alive = c.Node, c.Ready, map[string]bool{c.Node: true}
	names := make([]string, len(c.Members))
	for i, m := range c.Members {
		names[i] = m.Node
		if m.State == "alive" {
			a.alive[m.Node] = true
		}
	}
	a.members = strings.Join(names, " ")
	return nil
}

// limits reads GET /v1/limits. drift is about a node's own file, so nodes may differ in it.
func (w *watcher) limits(ctx context.Context, t *target) (string, error) {
	var l struct {
		Version uint64           `json:"version"`
		Limits  []map[string]any `json:"limits"`
	}
	if err := w.get(ctx, t, "/v1/limits", &l); err != nil {
		return "", err
	}
	for _, limit := range l.Limits {
		delete(limit, "drift")
	}
	text, err := json.Marshal(l) // maps by key: equal limits give equal texts
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(text)
	return string(sum[:]), nil
}
