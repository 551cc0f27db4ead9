package ctl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"github.com/openclaw/edge/node/api"
)

// unreachable says what to try when there was no answer.
func (s *session) unreachable(err error) error {
	var urlErr *url.Error
	if errors.As(err, &urlErr) {
		err = urlErr.Err // without the method and the whole URL
	}
	var dns *net.DNSError
	switch {
	case errors.Is(err, context.Canceled):
		return errors.New("interrupted")
	case errors.Is(err, syscall.ECONNREFUSED) && s.base == defaultAddr && strings.HasPrefix(s.tokens.operator.from, serviceDataDir):
		return fmt.Errorf("cannot connect to %s: connection refused\nCheck \"systemctl status openclaw-edge\". If it runs, use this command as root, or set --addr", s.base)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("cannot connect to %s: connection refused\nStart a node with \"openclaw-edge\", or set --addr or OPENCLAW_ADDR to the address of a running node", s.base)
	case errors.As(err, &dns):
		return fmt.Errorf("cannot connect to %s: %w\nCheck the host name in --addr or OPENCLAW_ADDR", s.base, dns)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no response from %s within %v\nCheck the address and any firewall in between, or increase --timeout", s.base, s.timeout)
	case strings.Contains(err.Error(), "server gave HTTP response to HTTPS client"):
		return fmt.Errorf("%s does not use TLS\nUse --addr %s", s.base, strings.Replace(s.base, "https://", "http://", 1))
	case s.who.asked.Load():
		return s.who.refused(s.base, err)
	}
	if why := distrusted(s.base, err); why != nil {
		return why
	}
	return fmt.Errorf("%s: %w", s.base, err)
}

// advice adds to a node's words what the node cannot know.
func (s *session) advice(status int, code api.Code, method, path string) string {
	switch {
	case status == http.StatusUnauthorized:
		return s.tokens.advice(method, path)
	case status == http.StatusForbidden && s.tokens.of(method, path).text == "":
		return "On the node's machine, set --data-dir to its data directory to authenticate with the operator token"
	case code == api.CodeNoRoute:
		path, _, _ = strings.Cut(path, "?")
		if parts := strings.SplitAfterN(path, "/", 4); len(parts) == 4 { // the rest may be a secret key
			path = strings.Join(parts[:3], "") + "…"
		}
		return fmt.Sprintf("The node has no endpoint %s: check that --addr is its HTTP API, without a path", path)
	}
	return ""
}

// meant adds to an unknown name the names that there are, and the one that may have been meant.
func (s *session) meant(err error, name string, names func() ([]string, error)) error {
	var p *problem
	if !errors.As(err, &p) || p.status != http.StatusNotFound || p.advice != "" {
		return err
	}
	there, failed := names()
	if failed != nil || len(there) == 0 || slices.Contains(there, name) { // then something else was not found
		return err
	}
	p.advice = "Available: " + strings.Join(there, ", ")
	if near := api.Nearest(name, there); near != "" {
		p.advice += fmt.Sprintf("\nDid you mean %q?", near)
	}
	return err
}

// names lists a field of what a call lists.
func (s *session) names(path, list, field string) ([]string, error) {
	_, body, err := s.call("GET", path)
	if err != nil {
		return nil, err
	}
	var whole map[string]json.RawMessage
	var rows []map[string]any
	if err := json.Unmarshal(body, &whole); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(whole[list], &rows); err != nil {
		return nil, err
	}
	var all []string
	for _, row := range rows {
		if name, ok := row[field].(string); ok {
			all = append(all, name)
		}
	}
	if list != "limits" {
		return all, nil
	}
	var groups map[string][]string
	json.Unmarshal(whole["groups"], &groups) // a group may stand where a limit does
	return append(all, slices.Sorted(maps.Keys(groups))...), nil
}

func (s *session) limitNames() ([]string, error)  { return s.names("/v1/limits", "limits", "name") }
func (s *session) planNames() ([]string, error)   { return s.names("/v1/limits", "plans", "name") }
func (s *session) memberNames() ([]string, error) { return s.names("/v1/cluster", "members", "node") }

// unknownWriters returns the nodes that the finding unknown_writers names. It returns nil if the node does not answer.
func (s *session) unknownWriters() []string {
	var cluster api.Cluster
	if _, body, err := s.call("GET", "/v1/cluster"); err != nil || json.Unmarshal(body, &cluster) != nil {
		return nil
	}
	for _, f := range cluster.Findings {
		if f.ID == "unknown_writers" {
			return f.Nodes
		}
	}
	return nil
}
