package model_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
)

// throttleLimit is the limit that CL.THROTTLE uses.
const throttleLimit = "throttle"

// pipeListener accepts one in-memory connection.
type pipeListener struct {
	conns chan net.Conn
	addr  net.Addr
	once  sync.Once
}

func (l *pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.conns) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return l.addr }

// redisConn is a minimal RESP2 client.
type redisConn struct {
	out io.Writer
	in  *bufio.Reader
}

type redisError string

func newRedisPipe() (net.Listener, *redisConn) {
	server, client := net.Pipe()
	l := &pipeListener{conns: make(chan net.Conn, 1), addr: server.LocalAddr()}
	l.conns <- server
	return l, &redisConn{client, bufio.NewReader(client)}
}

// redis sends a command. The reply is an int64, a string, a redisError, nil, or a slice of these.
func (w *world) redis(command string, args ...string) any {
	w.logf("Redis %s %s", command, strings.Join(args, " "))
	text := fmt.Sprintf("*%d\r\n", len(args)+1)
	for _, word := range append([]string{command}, args...) {
		text += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
	}
	_, err := io.WriteString(w.node().redis.out, text)
	w.check(err)
	return w.readReply()
}

func (w *world) readReply() any {
	readLine := func() string {
		line, err := w.node().redis.in.ReadString('\n')
		w.check(err)
		return strings.TrimSuffix(line, "\r\n")
	}
	line := readLine()
	n, _ := strconv.ParseInt(line[1:], 10, 64)
	switch line[0] {
	case ':':
		return n
	case '-':
		return redisError(line[1:])
	case '$':
		if n < 0 {
			return nil
		}
		return readLine()
	case '*':
		items := make([]any, n)
		for i := range items {
			items[i] = w.readReply()
		}
		return items
	}
	return line[1:]
}

// fromNumbers decodes the five numbers of TAKE, CL.THROTTLE and RESERVE. They have no reason, so
// the model supplies it.
func (w *world) fromNumbers(reply any, r model.Request) (got response) {
	numbers, ok := reply.([]any)
	if !ok {
		return response{outcome: model.Invalid}
	}
	if r.Reserve {
		got.id, _ = numbers[0].(string)
		numbers = numbers[1:]
	}
	got.levels = []level{{capacity: numbers[1].(int64), remaining: numbers[2].(int64)}}
	if numbers[0] == int64(1) {
		got.outcome, got.retryAfter = model.RateLimited, time.Duration(numbers[3].(int64))*time.Second
		if got.retryAfter < 0 {
			got.retryAfter = model.Never
		}
		if want := w.model.Predict(r).Outcome; numbers[3] == int64(-1) && (want == model.Blocked || want == model.ExceedsCapacity) {
			got.outcome = want
		}
	}
	return got
}

func (w *world) redisTake(c call) response {
	args := c.words()
	// A cost of 2 is still sent as cost=2, to test that form too.
	if cost, ok := c.Amounts[model.Cost]; ok && c.key != "" && len(c.params()) == 1 && cost != 2 {
		args = []string{c.Target, c.key, fmt.Sprint(cost)}
	}
	return w.fromNumbers(w.redis("TAKE", args...), c.Request)
}

func (w *world) redisDecide(c call) response {
	items, ok := w.redis("DECIDE", c.words()...).([]any)
	if !ok {
		return response{outcome: model.Invalid}
	}
	texts, numbers := map[any]string{}, map[any]int64{}
	for i := 0; i < len(items); i += 2 {
		texts[items[i]], _ = items[i+1].(string)
		numbers[items[i]], _ = items[i+1].(int64)
	}
	return response{outcome: w.outcomeOf(numbers["allowed"] == 1, texts["reason"]), warnings: parseWarnings(texts["warning"]),
		levels: []level{{limit: texts["limit"], capacity: numbers["capacity"], remaining: numbers["remaining"]}}}
}

func (w *world) redisReset(c call) {
	if reply, failed := w.redis("RESET", c.words()...).(redisError); failed {
		w.failf("the reply is %v", reply)
	}
}

// throttle sends CL.THROTTLE. With a quantity of 0 it only reads.
func (w *world) throttle(c call, size model.Size, quantity int64) {
	c.makePositional()
	c.Size, c.Amounts = &size, map[string]int64{model.Cost: quantity}
	tokens, period := fraction(size.Rate)
	reply := w.redis("CL.THROTTLE", c.key, fmt.Sprint(size.Capacity-1), fmt.Sprint(tokens), fmt.Sprint(period.Seconds()), fmt.Sprint(quantity))
	got := w.fromNumbers(reply, c.Request)
	if quantity > 0 {
		w.decide(got, c.Request)
		return
	}
	want := w.model.Predict(c.Request)
	switch l := w.model.Config.Limit("throttle"); {
	case size.Capacity > l.Capacity || size.Rate > l.Rate:
		want.Outcome = model.Invalid // a read validates the size first, whereas a take first checks blocks and shadow mode
	case len(c.Keys) < len(l.Key):
		want.Outcome = model.Invalid // only a decision skips a limit in shadow mode that lacks its key
	case want.Outcome == model.RateLimited:
		want.Outcome = model.Allowed
	}
	for i := range want.Verdicts {
		want.Verdicts[i].Report = true // a read does not show that a lockout has ended, as an allowed take would
	}
	w.compare(got, &want)
}
