// Package replay plays access logs through the limiter of a node, in virtual time. It reports whom
// each limit would deny, and which capacity each key needs.
//
//	replay.go        Run, and its options
//	requirements.go  the attributes that a limit reads, and whether a line has them
//	player.go        the decision about one request
//	bans.go          limits with count_when
//	node.go          limiters on a virtual clock
//	report.go        the result
//	warnings.go      what may make the result misleading
//	redact.go        keeping secrets out of the skipped lines that are shown
package replay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/accesslog"
	"github.com/openclaw/edge/node/internal/request/netset"
)

// Options says what to replay.
type Options struct {
	Logs  []Log
	Limit string // a limit, or a group whose limits decide together; "": each limit alone
	Top   int    // how many of the most denied keys to list for each limit

	// Format is the log_format string of nginx that wrote the logs. If it is empty, the format is
	// detected.
	Format string

	// Fields maps time, ip, method, host, uri, status or the canonical name of a header to a dotted
	// JSON path, or to remote_user.
	Fields map[string]string
}

// Log is an access log, which may be gzipped.
type Log struct {
	Name   string // for messages
	Reader io.Reader
}

// Run replays logs against the limits of a config. It fails if no line has a request.
func Run(ctx context.Context, cfg config.Config, o Options) (*Report, error) {
	p, err := newPlayer(cfg.Limits, o.Limit)
	if err != nil {
		return nil, err
	}
	p.wanted.Fields, p.wanted.Trusted = o.Fields, netset.Merge(cfg.TrustedProxies)
	p.wanted.Format = o.Format
	p.wanted.Method = true // to warn of preflights
	var logs []*accesslog.Log
	for _, in := range o.Logs {
		log, err := accesslog.Open(in.Name, in.Reader, p.wanted)
		if err != nil {
			return nil, err
		}
		logs = append(logs, log)
	}
	if err := accesslog.Merge(ctx, logs, p.play); err != nil {
		return nil, err
	}
	if p.err != nil {
		return nil, p.err
	}
	r := newReport(logs, newRedactor(cfg.Limits, o))
	if r.Skipped == r.Lines {
		return nil, noRequests(r)
	}
	for _, t := range p.tallies {
		r.Limits = append(r.Limits, t.report(o.Top))
	}
	if g := p.groups[0]; o.Limit != "" && o.Limit != g.members[0].limit.Name {
		r.Group = &GroupReport{Name: o.Limit, Requests: g.requests, Denied: g.denied}
	}
	r.Warnings = warnings(logs, p, r)
	return r, nil
}

const formatAdvice = "replay reads " + accesslog.Formats + "; for other text, pass nginx's log_format with --format; " +
	"for other JSON, name the fields with --field, such as --field time=timestamp"

func noRequests(r *Report) error {
	if len(r.SkippedLines) == 0 {
		return errors.New("the log is empty; " + formatAdvice)
	}
	return fmt.Errorf("no line has a request; %s\n  %s", formatAdvice, strings.Join(r.SkippedLines, "\n  "))
}
