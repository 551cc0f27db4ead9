package billing

import (
	"context"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// pipeListener accepts the connections that are sent to it.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (pipeListener) Close() error   { return nil }
func (pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }

// wantRedis sends a command to a node's Redis port, and matches the whole reply, with spaces for
// its line ends.
func wantRedis(o *harness.Operator, command, pattern string) {
	o.T.Helper()
	ctx, cancel := context.WithCancel(o.T.Context())
	server, client := net.Pipe()
	listener, done := make(pipeListener, 1), make(chan error)
	listener <- server
	serve := harness.NewOperator(o.Machine).Server().ServeRedis // each server can serve once
	go func() { done <- serve(ctx, listener) }()
	defer time.AfterFunc(time.Minute, func() { client.Close() }).Stop()
	token := strings.TrimPrefix(fixture.OperatorBearer(o.T, &o.Config), "Bearer ")
	fmt.Fprintf(client, "AUTH %s\r\n%s\r\nQUIT\r\n", token, command)
	reply, err := io.ReadAll(client)
	client.Close()
	cancel()
	close(listener)
	<-done
	got := strings.ReplaceAll(string(reply), "\r\n", " ")
	if err != nil || !regexp.MustCompile(`^\+OK `+pattern+` \+OK $`).MatchString(got) {
		o.T.Errorf("%s: got %q and %v, want %s", command, got, err, pattern)
	}
}

func TestRedisRepliesSayWhetherUsageIsApplied(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		c.leader.OK("PUT /-/plans/org=ann?plan=pro")
		reserve := func() string {
			return strings.Split(c.third.Do("POST /v1/reserve/meter/bob?cost=9&ttl=5m", ""), `"`)[3]
		}
		send := func(id, applied string) {
			key := " idempotency_key=" + applied
			wantRedis(c.third, "CHARGE WITHAPPLIED meter bob cost=7", `\*6( :\S+){5} :`+applied)
			wantRedis(c.third, "CHARGE WITHAPPLIED meter bob cost=7"+key, `\*7( :\S+){5} :0 :`+applied)
			wantRedis(c.third, "TAKE WITHAPPLIED meter ann 7", `\*6 :0( :\S+){4} :`+applied)
			wantRedis(c.third, "DECIDE WITHAPPLIED meter ann 7"+key, `\*18 .* again :0 \$7 applied :`+applied)
			wantRedis(c.third, "SETTLE WITHAPPLIED "+id+" used=7", ":"+applied)
		}
		first, second := reserve(), reserve()
		send(first, "1")
		c.isolate(c.third, true)
		time.Sleep(10 * time.Second)
		send(second, "0")
		c.isolate(c.third, false)
		c.wantEverywhere("meter/bob", `"used":42,`)
		wantRedis(c.third, "CHARGE WITHAPPLIED meter bob cost=7 idempotency_key=0", `\*7( :\S+){5} :1 :1`)
		wantRedis(c.third, "SETTLE WITHAPPLIED "+second+" used=7", ":1")
	})
}

func TestRedisRepliesHaveAppliedOnlyOnRequest(t *testing.T) {
	harness.Story(t, 1, quotas, func(_ *memnet.Network, nodes []*harness.Operator) {
		for _, c := range [][2]string{
			{"CHARGE meter ann cost=7", `\*5( :\S+){5}`},
			{"TAKE meter WITHAPPLIED", `\*5 :0 :1000 :999( :\S+){2}`}, // after the limit's name, WITHAPPLIED is the key and not an option
			{"TAKE WITHAPPLIED meter bob", `\*6 :0( :\S+){4} :-1`},
			{"CHARGE WITHAPPLIED plain ann cost=7", `\*6( :\S+){5} :-1`},
			{"RESERVE WITHAPPLIED meter ann cost=7", `\*7 \$\d+ \S+ :0( :\S+){4} :-1`},
			{"SETTLE WITHAPPLIED", "-ERR usage: .*"},
		} {
			wantRedis(nodes[0], c[0], c[1])
		}
	})
}

func TestDecideSaysWhetherUsageIsApplied(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		c.leader.OK("PUT /-/plans/org=ann?plan=pro")
		want := func(r node.Request, applied string) {
			res, err := c.third.Decide(r)
			got := "nil"
			if res.Applied != nil {
				got = fmt.Sprint(*res.Applied)
			}
			if err != nil || got != applied {
				t.Errorf("%+v: Applied is %s, want %s; error: %v", r, got, applied, err)
			}
		}
		send := func(applied string) {
			want(node.Request{Op: node.OpCharge, Limit: "meter", Key: "bob", Cost: 7, IdempotencyKey: applied}, applied)
			want(node.Request{Limit: "meter", Key: "ann"}, applied)
			want(node.Request{Op: node.OpCharge, Limit: "plain", Key: "bob", Cost: 7}, "nil")
		}
		send("true")
		c.isolate(c.third, true)
		time.Sleep(10 * time.Second)
		send("false")
		c.isolate(c.third, false)
	})
}
