// Package observe reports the responses in a live access log to a node, for the limits that count
// by status.
//
//	log ─▶ backlog ─▶ accesslog ─▶ selection ─▶ description ─▶ batch ─▶ POST /v1/observe/{limit}
//	                                   ▲                                          │
//	                                   └────── the limits, and what they read ◀───┘
//
//	observe.go    the passes, in which lines are parsed and sent
//	backlog.go    the lines between two passes, and when they are dropped
//	selection.go  which lines and attributes the limits need
//	describe.go   the encoding of a request
//	warnings.go   the rate limit of warnings
package observe

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/openclaw/edge/node/internal/accesslog"
	"github.com/openclaw/edge/node/internal/request/observed"
)

const (
	passEvery    = 100 * time.Millisecond
	refreshEvery = 2 * time.Second // without reports, an empty batch asks for the limits
	maxSkew      = time.Minute     // between the time of a line and now

	maxBody     = 1 << 20 // bytes that a node accepts
	responseLen = len(`{"status":404,"request":""},`)
	batchLen    = len(`{"responses":[]}` + "\n")
)

// Options says what Run reads, and how it reaches the node.
type Options struct {
	Log    io.Reader
	Fields map[string]string // as in accesslog.Config
	Format string            // as in accesslog.Config

	// Post sends a body to the node's /v1/observe/{limit}, and returns that of the response.
	// isFatal says that err ends Run, as a wrong token does.
	Post func(body []byte) (response []byte, isFatal bool, err error)

	Warn     func(message string)
	Detected func(format string) // optional; called once for each format that is detected
}

// observer is the state of Run. Only the backlog is shared with another goroutine.
type observer struct {
	Options
	backlog  *backlog
	lines    bytes.Reader // of the current pass
	warnings warnings
	said     map[string]bool // the formats and warnings of the streams that have been printed

	selection *selection // nil until the node has responded
	askedAt   time.Time  // when the last request ended
	failure   error      // of the last request
	isFatal   bool       // failure ends Run

	describer describer
	batch     []observed.Response
	batchSize int // of the encoded responses
}

// Run reports the responses in the log until it ends or ctx is canceled, and then sends what it has
// read. It fails if the log cannot be read, if Post says so, or if the log ends while the node does
// not respond.
//
// One goroutine reads the log. A read cannot be interrupted, so that goroutine may outlive Run
// until its read returns.
func Run(ctx context.Context, o Options) error {
	if _, err := accesslog.NewStream(strings.NewReader(""), accesslog.Config{Fields: o.Fields, Format: o.Format}); err != nil {
		return err
	}
	ob := &observer{Options: o, backlog: newBacklog(), warnings: warnings{print: o.Warn}, said: map[string]bool{}, batch: []observed.Response{}}
	defer ob.warnings.flush()
	reading, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- ob.backlog.fill(reading, o.Log) }()
	tick := time.NewTicker(passEvery)
	defer tick.Stop()
	for {
		if err := ob.pass(); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ob.backlog.full:
		case <-ctx.Done():
			return ob.pass()
		case err := <-ended:
			return ob.finish(err)
		}
	}
}

// finish sends the last lines of a log that has ended, with or without an error.
func (o *observer) finish(readErr error) error {
	err := o.pass()
	switch {
	case err != nil:
		return err
	case readErr != nil:
		return fmt.Errorf("reading the log: %w", readErr)
	case o.failure != nil:
		return fmt.Errorf("the log has ended, and the last request to the node failed: %w", o.failure)
	}
	return nil
}

// pass reports the lines in the backlog. It returns only fatal errors.
func (o *observer) pass() (err error) {
	lines, lost := o.backlog.take()
	defer o.backlog.done()
	o.warnings.add("dropped lines because the node is slow", "", lost.dropped)
	o.warnings.add("skipped lines: longer than 1 MB", "", lost.tooLong)
	isStale := time.Since(o.askedAt) >= refreshEvery
	if isStale || o.failure != nil && len(lines) > 0 {
		o.send()
	}
	if o.failure == nil {
		err = o.report(lines)
	} else {
		o.drop(bytes.Count(lines, []byte("\n")))
	}
	if o.isFatal {
		return o.failure
	}
	o.warnings.printDue(time.Now())
	return err
}

// report parses lines, and sends those that a limit may count. After a failed request, it drops the
// rest.
func (o *observer) report(lines []byte) (err error) {
	s := o.selection // a response may replace it, but the entries are read for this one
	if len(lines) == 0 || len(s.limits) == 0 {
		return nil
	}
	if s.stream == nil {
		s.config.Format = o.Format
		if s.stream, err = accesslog.NewStream(&o.lines, s.config); err != nil {
			return err
		}
	}
	o.lines.Reset(lines)
	defer o.lines.Reset(nil)
	now := time.Now()
	for {
		e, err := s.stream.Next()
		if err == nil {
			o.consider(s, &e, now)
			continue
		}
		skipped, ok := errors.AsType[*accesslog.SkippedLine](err)
		if !ok { // io.EOF, as the lines are in memory
			break
		}
		if strings.TrimSpace(skipped.Text) != "" {
			o.warnings.add("skipped lines without a request", skipped.Reason, 1)
		}
	}
	o.sayOnce(o.Detected, s.stream.Formats())
	o.sayOnce(o.Warn, s.stream.Warnings())
	o.flush()
	return nil
}

func (o *observer) sayOnce(say func(string), texts []string) {
	for _, text := range texts {
		if say != nil && !o.said[text] {
			o.said[text] = true
			say(text)
		}
	}
}

// consider adds a response to the batch if a limit may count it.
func (o *observer) consider(s *selection, e *accesslog.Entry, now time.Time) {
	switch {
	case e.Status == 0:
		o.warnings.add("skipped lines without a status", "if a field has it, add --field status=FIELD", 1)
	case time.Duration(now.UnixNano()-e.Time).Abs() > maxSkew:
		o.warnings.add("skipped lines that are dated more than a minute from now",
			"if the server buffers its log, flush it every few seconds, as with nginx's flush=5s; use tail -n0, and check the clock and the log's time zone", 1)
	default:
		if needs, counts := s.byStatus[e.Status]; counts {
			o.add(observed.Response{Status: e.Status, Request: o.describer.describe(e, needs, &o.warnings)})
		}
	}
}

func (o *observer) add(r observed.Response) {
	size := responseLen + len(r.Request)
	if len(o.batch) == observed.MaxBatch || batchLen+o.batchSize+size > maxBody {
		o.flush()
	}
	o.batch = append(o.batch, r)
	o.batchSize += size
}

// flush empties the batch. A batch is never sent twice, because the node may have counted it.
func (o *observer) flush() {
	if len(o.batch) > 0 && o.failure == nil {
		o.send()
	}
	if o.failure != nil {
		o.drop(len(o.batch))
	}
	o.batch, o.batchSize = o.batch[:0], 0
}

func (o *observer) drop(lines int) {
	if !o.isFatal {
		o.warnings.add("dropped lines because requests to the node fail", "", lines)
	}
}

// send posts the batch, which may be empty, and adopts the limits in the response.
func (o *observer) send() {
	limits, err := o.post()
	o.askedAt, o.failure = time.Now(), err
	switch {
	case o.isFatal:
	case err != nil:
		o.warnings.add("failed requests", err.Error(), 1)
	case o.selection == nil || !reflect.DeepEqual(limits, o.selection.limits):
		o.selection = newSelection(limits, o.Fields)
		for _, warning := range o.selection.warnings() {
			o.Warn(warning)
		}
	}
}

func (o *observer) post() ([]observed.Limit, error) {
	body := bytes.NewBuffer(make([]byte, 0, batchLen+o.batchSize))
	encoder := json.NewEncoder(body)
	encoder.SetEscapeHTML(false) // a description then needs no escapes, so its size is known
	if err := encoder.Encode(observed.Batch{Responses: o.batch}); err != nil {
		return nil, err
	}
	response, isFatal, err := o.Post(body.Bytes())
	if err != nil {
		o.isFatal = isFatal
		return nil, err
	}
	var result observed.Result
	if json.Unmarshal(response, &result) != nil || result.Limits == nil {
		return nil, errors.New("the response lists no limits; check that --addr is a node's HTTP API")
	}
	return result.Limits, nil
}
