package ctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"time"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/node/tools"
)

type observeCmd struct {
	Limit  string       `arg:"" help:"Name of the limit or group."`
	Field  cli.Repeated `placeholder:"NAME=FIELD" help:"Read time, ip, method, host, uri, status or a header from a field, as replay does. Repeat the flag for more fields."`
	Format string       `placeholder:"FORMAT" help:"The log_format string of nginx that wrote the log (default: detected for each line)."`
}

func (*observeCmd) Help() string {
	return `The command reads a live access log from standard input, in the formats of replay, and reports its responses to the limits
whose count_when has a status. The node finds the client by its trusted_proxies. A key is read from a header or a cookie only if
--field names that header, because a log has what the client sent.

The input must hold only this site's access log. A visitor can forge whole lines in an error log, and kubectl logs and journalctl
mix both logs.

Lines that are dated more than a minute from now are skipped. While the node is down or slow, lines are dropped, and never sent
later. Each kind of warning appears at most once a minute. When the input ends, and on SIGTERM, the command sends what it has read.
It exits with 1 on a wrong token or name, and if the input ends while the node does not respond.`
}

func (*observeCmd) Examples() string {
	return `tail -n0 -F site.log | openclaw-edge observe site
tail -n0 -F site.log | openclaw-edge observe site --field X-User-ID=remote_user`
}

func (c *observeCmd) Run(s *session) error {
	fields, err := parseFields(c.Field)
	if err != nil {
		return usageError{err}
	}
	// After a signal, requests have one more timeout to send what is pending.
	signaled := s.ctx
	sending, cancel := context.WithCancel(context.WithoutCancel(signaled))
	defer cancel()
	defer context.AfterFunc(signaled, func() { time.AfterFunc(s.timeout, cancel) })()
	s.ctx = sending
	err = tools.Observe(signaled, tools.ObserveOptions{
		Log: os.Stdin, Fields: fields, Format: c.Format,
		Post:     func(body []byte) ([]byte, bool, error) { return c.post(s, body) },
		Warn:     func(message string) { s.warn("%s", message) },
		Detected: func(format string) { fmt.Fprintln(s.errs, "detected format:", format) },
	})
	return s.meant(err, c.Limit, s.limitNames)
}

// post sends a batch. An error is fatal if the node rejects the token, or is ready and does not
// know the name or the route.
func (c *observeCmd) post(s *session, batch []byte) (response []byte, isFatal bool, err error) {
	status, response, err := c.send(s, batch)
	if status == http.StatusNotFound { // a node that is starting may still learn the limit from its peers
		if _, _, err := s.call(http.MethodGet, "/readyz"); err != nil {
			return nil, false, err
		}
		status, response, err = c.send(s, batch) // it may have become ready since, and it has counted nothing
	}
	fatal := []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed}
	return response, slices.Contains(fatal, status), err
}

// send makes one request. Unlike session.do, it also returns the status of a node's error.
func (c *observeCmd) send(s *session, batch []byte) (status int, response []byte, err error) {
	status, response, err = s.do(request{
		method: http.MethodPost, path: "/v1/observe/" + url.PathEscape(c.Limit),
		header: http.Header{"Content-Type": {"application/json"}}, body: bytes.NewReader(batch),
	})
	if p, ok := errors.AsType[*problem](err); ok {
		status = p.status
	}
	return status, response, err
}
