package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var (
	// ErrUnavailable means that no node could serve a call. A charge or reset was not applied.
	ErrUnavailable = errors.New("client: no node is available")

	// ErrOutcomeUnknown means that a charge or reset may have been applied. It was not repeated on another node.
	ErrOutcomeUnknown = errors.New("client: the outcome is unknown, so the call was not repeated")
)

// skipFor is how long a node gets no calls after a failure.
const skipFor = 2 * time.Second

// node is a node's address and health.
type node struct {
	base  string
	https bool

	mu       sync.Mutex // guards the rest
	failure  error      // the latest; nil: the node is up
	failedAt time.Time
	probing  bool // a call is testing whether the node has recovered
}

func parseNodes(cfg Config) ([]*node, error) {
	field, addrs := "Addr", []string{cfg.Addr}
	if len(cfg.Nodes) > 0 {
		if cfg.Addr != "" {
			return nil, errors.New("client: Addr and Nodes are mutually exclusive")
		}
		field, addrs = "entry of Nodes", cfg.Nodes
	}
	var nodes []*node
	for _, addr := range addrs {
		at, err := url.Parse(addr)
		if err != nil || at.Host == "" || at.Scheme != "http" && at.Scheme != "https" {
			return nil, fmt.Errorf("client: invalid %s %q: expected the URL of a node's HTTP API, such as http://HOST:PORT", field, addr)
		}
		nodes = append(nodes, &node{base: strings.TrimSuffix(addr, "/"), https: at.Scheme == "https"})
	}
	return nodes, nil
}

// begin returns the node's latest failure if a call must skip it. Otherwise the caller must call end.
func (n *node) begin() (probe bool, failure error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.failure == nil || n.probing || time.Since(n.failedAt) < skipFor {
		return false, n.failure
	}
	n.probing = true
	return true, nil
}

// end records the outcome of a call.
func (n *node) end(probe bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if probe {
		n.probing = false
	}
	switch {
	case errors.Is(err, errAbandoned):
	case err == nil, errors.As(err, new(*CallError)):
		// This includes a 503 that the node explains. It may concern only one key, which must not end the limits for all others.
		n.failure = nil
	default:
		n.failure, n.failedAt = err, time.Now()
	}
}

// tryNodes calls attempt for each node that is not skipped, until one serves or rejects the call.
// With once, it goes on only after an attempt that surely had no effect.
func (c *Client) tryNodes(ctx context.Context, once bool, attempt func(ctx context.Context, base string) error) error {
	var failures []error
	for _, n := range c.nodes {
		if ctx.Err() != nil {
			return fmt.Errorf("%w: %w", errAbandoned, ctx.Err())
		}
		probe, err := n.begin()
		if err != nil {
			failures = append(failures, err)
			continue
		}
		traced, unsent := ctx, new(atomic.Bool) // stays false with a Transport that does not report connections
		if once {
			var connected atomic.Bool
			traced = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
				GetConn: func(string) { unsent.Store(!connected.Load()) },
				GotConn: func(httptrace.GotConnInfo) { connected.Store(true); unsent.Store(false) },
			})
		}
		err = attempt(traced, n.base)
		n.end(probe, err)
		var refused *CallError
		switch {
		case err == nil, errors.As(err, &refused) && refused.Status < http.StatusInternalServerError:
			return err
		case once && !unsent.Load() && !hadNoEffect(refused):
			return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
		case errors.Is(err, errAbandoned):
			return err
		}
		failures = append(failures, err)
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, errors.Join(failures...))
}

// hadNoEffect tells whether a node says that it did not apply a call. The status alone does not: a reset of a strict limit may have been.
func hadNoEffect(e *CallError) bool {
	return e != nil && (e.Status == http.StatusNotImplemented || e.Status == http.StatusServiceUnavailable && strings.Contains(e.Detail, "nothing was "))
}

// gatewayRefusal returns an error for a 4xx that is not a node's, such as a proxy's 401. It is not an outage, so it must not fail open.
func gatewayRefusal(resp *http.Response) error {
	if s := resp.StatusCode; s/100 == 4 && s != http.StatusRequestTimeout && s != http.StatusTooManyRequests {
		return &CallError{Status: s, Detail: resp.Status + "; check that the address is that of a node's HTTP API"}
	}
	return nil
}
