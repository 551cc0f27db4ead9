package redis

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/frontend/access"
)

const testToken = "a-token-of-the-test"

// port is a Server without a limiter. It has three more decision commands:
//
//	COUNT        counts its calls, and replies with their number
//	PRIVILEGED   the same, but needs the token
//	PANIC        panics in the middle of its reply
type port struct {
	*Server
	metrics *metrics
	log     bytes.Buffer
	calls   int
}

func newPort(t *testing.T) *port {
	p := &port{}
	count := func(s *session, _ [][]byte) {
		p.calls++
		s.number(int64(p.calls))
	}
	original := decisionCommands
	t.Cleanup(func() { decisionCommands = original })
	decisionCommands = append(slices.Clone(original),
		decisionCommand{name: "COUNT", who: access.Open, run: count},
		decisionCommand{name: "PRIVILEGED", who: access.Authorized, run: count},
		decisionCommand{name: "PANIC", who: access.Open, run: func(s *session, _ [][]byte) {
			s.head('*', 5)
			panic("on purpose")
		}})

	t.Setenv("TEST_API_TOKEN", testToken)
	log := slog.New(slog.NewTextHandler(&p.log, nil))
	gate, err := access.New(&config.Config{APITokenEnv: "TEST_API_TOKEN"}, log)
	if err != nil {
		t.Fatal(err)
	}
	p.Server = &Server{Gate: gate, Log: log, Timeout: time.Minute}
	if p.metrics, err = newMetrics(nil); err != nil {
		t.Fatal(err)
	}
	return p
}

// stream is a net.Conn that reads from in and writes to out.
type stream struct {
	net.Conn
	in  io.Reader
	out io.Writer
}

func (s stream) Read(b []byte) (int, error)     { return s.in.Read(b) }
func (s stream) Write(b []byte) (int, error)    { return s.out.Write(b) }
func (stream) SetReadDeadline(time.Time) error  { return nil }
func (stream) SetWriteDeadline(time.Time) error { return nil }

func (p *port) session(in io.Reader, out io.Writer) *session {
	return &session{Server: p.Server, conn: stream{in: in, out: out}, clientID: 7, level: p.Gate.Free, metrics: p.metrics}
}

// send sends commands, separated by "; ", on a new connection. It returns the replies with a space
// for each line break.
func (p *port) send(t *testing.T, commands string) string {
	var out strings.Builder
	p.session(strings.NewReader(strings.ReplaceAll(commands, "; ", "\r\n")+"\r\n"), &out).serve(t.Context())
	return strings.TrimSpace(strings.ReplaceAll(out.String(), "\r\n", " "))
}

// matches reports whether the string got matches the pattern want, in which "…" stands for any text.
func matches(got, want string) bool {
	return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), "…", ".*") + "$").MatchString(got)
}

func TestTransactions(t *testing.T) {
	const aborted = "-EXECABORT " + previousErrors
	for _, c := range []struct {
		commands, want string
		calls          int
	}{
		{"multi; COUNT; ECHO hi; COUNT; exec; COUNT", "+OK +QUEUED +QUEUED +QUEUED *3 :1 $2 hi :2 :3", 3},
		{"MULTI; COUNT; EXEC; MULTI; COUNT; EXEC", "+OK +QUEUED *1 :1 +OK +QUEUED *1 :2", 2},
		{"MULTI; EXEC", "+OK *0", 0},
		{"MULTI; COUNT", "+OK +QUEUED", 0},
		{"MULTI; COUNT; QUIT; EXEC", "+OK +QUEUED +OK", 0},
		{"MULTI; COUNT; DISCARD; EXEC; MULTI; EXEC", "+OK +QUEUED +OK -ERR EXEC without MULTI +OK *0", 0},
		{"DISCARD", "-ERR DISCARD without MULTI", 0},
		{"MULTI x; COUNT", "-ERR wrong number of arguments for 'multi' command :1", 1},
		{"MULTI; COUNT; MULTI; EXEC", "+OK +QUEUED -ERR MULTI calls can not be nested *1 :1", 1},
		{"MULTI; COUNT; SELECT 1; COUNT; EXEC", "+OK +QUEUED +QUEUED +QUEUED *3 :1 -ERR only database 0 is supported :2", 2},
		{"NOPE; MULTI; COUNT; EXEC", "-ERR unknown command … +OK +QUEUED *1 :1", 1},
		{"MULTI; COUNT; NOPE; COUNT; EXEC; COUNT", "+OK +QUEUED -ERR unknown command 'NOPE'… +QUEUED " + aborted + " :1", 1},
		{"MULTI; NOPE; DISCARD; MULTI; COUNT; EXEC", "… +OK +OK +QUEUED *1 :1", 1},
		{"MULTI; COUNT; ECHO; EXEC", "+OK +QUEUED -ERR wrong number of arguments for 'echo' command " + aborted, 0},
		{"MULTI; COUNT; EXEC now; EXEC", "+OK +QUEUED " + aborted + " -ERR EXEC without MULTI", 0},
		{"MULTI; COUNT; PRIVILEGED; EXEC", "+OK +QUEUED -NOAUTH … " + aborted, 0},
		{"AUTH " + testToken + "; MULTI; PRIVILEGED; EXEC", "+OK +OK +QUEUED *1 :1", 1},
		{"AUTH " + testToken + "; MULTI; AUTH wrong; PRIVILEGED; EXEC", "… *2 -WRONGPASS … -NOAUTH …", 0},
	} {
		t.Run(c.commands, func(t *testing.T) {
			p := newPort(t)
			if got := p.send(t, c.commands); !matches(got, c.want) || p.calls != c.calls {
				t.Errorf("%s, with %d calls\nwant %s, with %d", got, p.calls, c.want, c.calls)
			}
		})
	}
}

// The reader reuses its buffer between the commands of a transaction, so the queue has to copy
// their arguments.
func TestQueuedArgumentsAreCopied(t *testing.T) {
	long := strings.Repeat("x", 8000)
	echo := func(text string) string { return fmt.Sprintf("*2\r\n$4\r\nECHO\r\n$%d\r\n%s\r\n", len(text), text) }
	var out strings.Builder
	in := iotest.OneByteReader(strings.NewReader("MULTI\r\n" + echo("a\r\nb") + echo("") + echo(long) + "EXEC\r\n"))
	newPort(t).session(in, &out).serve(t.Context())
	if want := "*3\r\n$4\r\na\r\nb\r\n$0\r\n\r\n$8000\r\n" + long + "\r\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("%.100q", out.String())
	}
}

func TestATransactionBeyondTheBoundRunsNothing(t *testing.T) {
	const fit = maxQueued / (1 + 2 + len("COUNT"))
	p := newPort(t)
	got := p.send(t, "MULTI; "+strings.Repeat("COUNT; ", fit+100)+"EXEC; PING")
	if !strings.HasSuffix(got, "-EXECABORT "+tooLarge+" +PONG") || strings.Count(got, "-ERR "+tooLarge) != 1 || p.calls != 0 {
		t.Errorf("%d calls, and the replies end with %s", p.calls, got[len(got)-200:])
	}

	s := p.session(strings.NewReader("MULTI\r\n"+strings.Repeat("COUNT\r\n", fit)+"EXEC\r\n"), io.Discard)
	s.serve(t.Context())
	if p.calls != fit {
		t.Errorf("%d of %d commands that fit were run", p.calls, fit)
	}
	if cap(s.tx.queue) > maxCommand || cap(s.out) > 2*maxReplies {
		t.Errorf("the connection keeps %d bytes for its queue and %d for replies", cap(s.tx.queue), cap(s.out))
	}
}

// hangsUp is a writer that fails on the reply to EXEC, like a client that has disconnected.
type hangsUp struct{}

func (hangsUp) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("*")) {
		return 0, io.ErrClosedPipe
	}
	return len(b), nil
}

func TestExecFinishesWhenTheClientHasGone(t *testing.T) {
	const n = 20_000
	p := newPort(t)
	p.session(strings.NewReader("MULTI\r\n"+strings.Repeat("COUNT\r\n", n)+"EXEC\r\nCOUNT\r\n"), hangsUp{}).serve(t.Context())
	if p.calls != n {
		t.Errorf("%d calls, want %d", p.calls, n)
	}
}

func TestReplyShapesOfBothProtocols(t *testing.T) {
	const hello = " $6 server $5 redis $7 version $5 7.0.0 $5 proto :%d $2 id :7 $4 mode $10 standalone $4 role $6 master $7 modules *0"
	hello2, hello3 := "*14"+fmt.Sprintf(hello, 2), "%7"+fmt.Sprintf(hello, 3)
	p := newPort(t)
	for _, c := range [][3]string{
		{"HELLO", hello2, hello3},
		{"HELLO 4; CLIENT GETNAME", "-NOPROTO … $-1", "-NOPROTO … _"},
		{"HELLO 3 AUTH default wrong; CLIENT GETNAME", "-WRONGPASS … $-1", "-WRONGPASS … _"},
		{"HELLO 3 SETNAME auth AUTH default " + testToken + "; CLIENT GETNAME", hello3 + " $4 auth", hello3 + " $4 auth"},
		{"CLIENT SETNAME web; CLIENT GETNAME; CLIENT ID", "+OK $3 web :7", "+OK $3 web :7"},
		{"CONFIG GET maxmemory", "*0", "%0"},
		{"CONFIG GET TIMEOUT data* d*", "*4 $9 databases $1 1 $7 timeout $1 0", "%2 $9 databases $1 1 $7 timeout $1 0"},
		{"CONFIG SET timeout 5", "-ERR unknown subcommand 'SET'…", "-ERR unknown subcommand 'SET'…"},
		{"COMMAND; COMMAND DOCS; COMMAND COUNT; COMMAND INFO get", "*0 *0 :0 *1 $-1", "*0 %0 :0 *1 _"},
		{"INFO", "$164 # Server redis_version:7.0.0 …", "=168 txt:# Server redis_version:7.0.0 …"},
		{"GET " + tieBreakerKey, "$-1", "_"},
		{"GET ida; PING", "-ERR GET is not supported… +PONG", "-ERR GET is not supported… +PONG"},
	} {
		if got := p.send(t, c[0]); !matches(got, c[1]) {
			t.Errorf("RESP2, %s: %s\nwant %s", c[0], got, c[1])
		}
		if got := p.send(t, "HELLO 3; "+c[0]); !matches(got, hello3+" "+c[2]) {
			t.Errorf("RESP3, %s: %s\nwant %s", c[0], got, c[2])
		}
	}
}

// The commands are those of ServerEndPoint.HandshakeAsync and AutoConfigureAsync in
// StackExchange.Redis. The library accepts any error except NOAUTH for its probes, and requires its
// tracer message to be echoed.
func TestHandshakeOfStackExchangeRedis(t *testing.T) {
	steps := [][2]string{
		{"CLIENT SETNAME web", "+OK"},
		{"CLIENT SETINFO lib-name SE.Redis", "+OK"},
		{"CLIENT SETINFO lib-ver 2.8.0", "+OK"},
		{"CLIENT ID", ":7"},
		{"CLIENT MAINT_NOTIFICATIONS ON", "-ERR unknown subcommand …"},
		{"CONFIG GET timeout", "… $7 timeout $1 0"},
		{"CONFIG GET replica-read-only", "…0"},
		{"CONFIG GET databases", "… $9 databases $1 1"},
		{"SENTINEL MASTERS", "-ERR unknown command 'SENTINEL'…"},
		{"INFO replication", "… role:master …"},
		{"INFO server", "… redis_mode:standalone …"},
		{"CLUSTER NODES", "-ERR unknown command 'CLUSTER'…"},
		{"GET " + tieBreakerKey, "…"},
		{"ECHO tracer", "$6 tracer"},
		{"SUBSCRIBE __Booksleeve_MasterChanged", "-ERR unknown command 'SUBSCRIBE'…"},
		{"PING", "+PONG"},
	}
	p := newPort(t)
	p.Gate.Free = access.Always // as with require_token
	for _, commands := range []string{"HELLO 2", "HELLO 3 SETNAME web", "AUTH " + testToken + "; HELLO 3"} {
		want := "… $7 modules *0"
		for _, step := range steps {
			commands, want = commands+"; "+step[0], want+" "+step[1]
		}
		if got := p.send(t, commands); !matches(got, want) || strings.Contains(got, "NOAUTH") {
			t.Errorf("%s\nwant %s", got, want)
		}
	}
}

func TestHTTPRequestsEndBeforeTheirBody(t *testing.T) {
	const notHTTP = "-ERR this port serves the Redis protocol, not HTTP"
	p := newPort(t)
	for start, want := range map[string]string{
		"GET / HTTP/1.1":                  notHTTP,
		"POST /x HTTP/1.0":                notHTTP,
		"PUT / HTTP/1.1":                  notHTTP,
		"OPTIONS * HTTP/1.1":              notHTTP,
		"PRI * HTTP/2.0":                  notHTTP,
		"MULTI; POST / HTTP/1.1":          "+OK " + notHTTP,
		"ECHO / HTTP/1.1; Host: a":        "$1 / " + notHTTP,
		"ECHO / HTTP/1.1; host:localhost": "$1 / " + notHTTP,
	} {
		if got := p.send(t, start+"; ; COUNT; EXEC"); got != want || p.calls != 0 {
			t.Errorf("%s: %s, with %d calls", start, got, p.calls)
		}
	}
}

func TestAPanicFailsOnlyItsCommand(t *testing.T) {
	const failed = "-ERR internal error; see the node's log for details"
	p := newPort(t)
	if got, want := p.send(t, "COUNT; PANIC secret; COUNT"), ":1 "+failed+" :2"; got != want { // p.Panics is still nil here
		t.Errorf("%s\nwant %s", got, want)
	}
	if log := p.log.String(); !matches(strings.TrimSpace(log), `…level=ERROR…panic="on purpose" command=PANIC…session_test.go…`) || strings.Contains(log, "secret") {
		t.Errorf("log: %s", log)
	}
	p.Panics = prometheus.NewCounter(prometheus.CounterOpts{Name: "panics"})
	if got, want := p.send(t, "MULTI; COUNT; PANIC; COUNT; EXEC"), "… *3 :3 "+failed+" :4"; !matches(got, want) {
		t.Errorf("%s\nwant %s", got, want)
	}
	if n := testutil.ToFloat64(p.Panics); n != 1 {
		t.Errorf("%v panics counted, want 1", n)
	}
}

// Dispatching, counting and replying must add no allocation to a take.
func TestAPipelineDoesNotAllocate(t *testing.T) {
	s := newPort(t).session(nil, io.Discard)
	words := [][]byte{[]byte("count"), []byte("key")}
	if n := testing.AllocsPerRun(100, func() {
		s.dispatch(words)
		s.dispatch(words)
		s.flush()
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestAReplyWithOptionalElementsIsClassified(t *testing.T) {
	for reply, want := range map[string]outcome{
		"*6\r\n:1\r\n":                   resultDenied,
		"*7\r\n:1\r\n":                   resultDenied,
		"*7\r\n:0\r\n:1\r\n":             resultOK,
		"*8\r\n$0\r\n\r\n:1\r\n":         resultDenied,
		"*8\r\n$2\r\nid\r\n:0\r\n:1\r\n": resultOK,
	} {
		if got := resultOf([]byte(reply)); got != want {
			t.Errorf("%q: %s, want %s", reply, resultLabels[got], resultLabels[want])
		}
	}
}

func TestADecisionAsAMapIsClassified(t *testing.T) {
	for reply, want := range map[string]outcome{
		"%7\r\n$7\r\nallowed\r\n:0\r\n":  resultDenied,
		"*14\r\n$7\r\nallowed\r\n:0\r\n": resultDenied,
		"%7\r\n$7\r\nallowed\r\n:1\r\n":  resultOK,
	} {
		if got := resultOf([]byte(reply)); got != want {
			t.Errorf("%q: %s, want %s", reply, resultLabels[got], resultLabels[want])
		}
	}
}
