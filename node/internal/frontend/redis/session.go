package redis

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/openclaw/edge/node/internal/diagnostics/tokenuse"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/frontend/connmem"
	"github.com/openclaw/edge/node/internal/frontend/drain"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
)

// maxReplies is how many bytes of replies are collected before they are sent.
const maxReplies = 32 << 10

// session is the state of one connection. Only the goroutine of that connection uses it.
type session struct {
	*Server
	conn       net.Conn
	usage      *connmem.Usage // set by serve
	peer       string
	clientID   int64
	clientName string
	token      string          // in the form of an Authorization header: "Bearer TOKEN"
	tokenUsage *tokenuse.Usage // counts the commands that follow AUTH
	level      access.Who      // commands up to this level need no further check
	resp3      bool            // the client speaks RESP3
	quit       bool            // the connection ends after the current command
	tx         transaction

	start    *startup.Gate // see gate
	declines bool          // the current command must not be applied; see decline

	out    []byte // replies that have not been sent
	broken bool   // a write has failed, so later replies are dropped

	metrics *metrics
	pending tally
	began   time.Duration // when work on the unsent replies started, relative to clockOrigin

	scratch
}

// clockOrigin lets sessions read the monotonic clock alone, at half the cost of time.Now.
var clockOrigin = time.Now()

// serve answers commands until the connection ends. Commands that arrive together are answered with
// one write.
func (t *session) serve(ctx context.Context) {
	r := &reader{src: t.conn}
	t.usage = connmem.Of(t.conn)
	stop := drain.Of(ctx)
	for !t.quit {
		words, err := r.next()
		switch {
		case words != nil:
			t.dispatch(words)
			if len(t.out) >= maxReplies {
				t.flush()
			}
		case err == nil:
			// The protocol cannot announce a close. Right behind a reply, a client is most likely
			// to see it before it sends another command.
			isDone := len(t.out) > 0 && !r.waiting() && !t.tx.open
			t.quit = isDone && stop.HasBegun()
			t.flush()
			if !t.quit {
				err = t.receive(ctx, r)
			}
		}
		if errors.Is(err, errCommand) {
			t.fail(err.Error())
			t.count(unknownCommand, resultError)
		}
		t.quit = t.quit || err != nil
	}
	t.flush()
}

// receive waits for more input. A client may be idle for any time between commands, but not in the
// middle of one.
func (t *session) receive(ctx context.Context, r *reader) error {
	var deadline time.Time
	if r.waiting() {
		deadline = time.Now().Add(t.Timeout)
	}
	if err := t.conn.SetReadDeadline(deadline); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // check ctx after setting the deadline, which may have overwritten the one set by a shutdown
		return err
	}
	t.usage.NoteBuffers(cap(t.out))
	t.usage.SetBusy(r.waiting())
	err := r.fill()
	t.usage.SetBusy(true) // TLS may have returned bytes that it had read earlier
	t.began = time.Since(clockOrigin)
	return err
}

// flush updates the metrics and sends the collected replies. If that fails, the session ends.
func (t *session) flush() {
	t.publishCount()
	if len(t.out) > 0 && !t.broken {
		now := time.Now()
		t.metrics.duration.Observe((now.Sub(clockOrigin) - t.began).Seconds())
		_ = t.conn.SetWriteDeadline(now.Add(t.Timeout)) // if this fails, the connection is closed and the write fails too
		if _, err := t.conn.Write(t.out); err != nil {
			t.broken, t.quit = true, true
		}
		if len(t.out) >= maxReplies { // more commands follow without a read, so their timing starts now
			t.began = time.Since(clockOrigin)
		}
	}
	t.out = t.out[:0]
}
