package redis_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/tier"
)

const redisLimits = fixture.GatewayLimits + `
  burst: [requests, tokens]
plans: {pro: {tokens: 5000000}}
`

// redisNode starts a node with a Redis port, and returns the node and the address of that port.
func redisNode(t testing.TB, change func(c *config.Config)) (harness.Running, string) {
	t.Helper()
	c := fixture.Config(t)
	file, _, err := config.Parse("", []byte(strings.Replace(redisLimits, "limits:", "limits:\n  - {name: throttle, capacity: 100000, refill_rate: 10000, sized_by: caller}\n  - {name: per-user, capacity: 100, refill_rate: 10}", 1)))
	if err != nil {
		t.Fatal(err)
	}
	c.Limits, c.Redis = file.Limits, "127.0.0.1:0"
	if change != nil {
		change(&c)
	}
	n := harness.StartNode(t, c)
	return n, n.RedisAddr
}

// The Redis commands mirror the HTTP API. CL.THROTTLE replies as the redis-cell module does.
func TestCommandsOfTheRedisPort(t *testing.T) {
	_, address := redisNode(t, nil)
	for _, c := range [][2]string{
		{"CL.THROTTLE user123 15 30 60 1", "*5 :0 :16 :15 :-1 :2 "},
		{"CL.THROTTLE u 0 1 2 1\r\nCL.THROTTLE u 0 1 2 1", "*5 :0 :1 :0 :-1 :2 *5 :1 :1 :0 :2 :2 "},
		{"TAKE throttle u capacity=5 refill_rate=10/ms", `-ERR throttle: rate "10/ms": the unit ms is ambiguous; write 10/m for minutes, or 10/1ms for milliseconds `},
		{"CL.THROTTLE u 0 1", "-ERR Usage: CL.THROTTLE <key> <max_burst> <count per period> <period> [<quantity>] "},
		{"CL.THROTTLE u 1000000 1 1", "-ERR throttle: capacity 1000001 is out of range; the limit's config allows 1 to 100000 "},
		{"CL.THROTTLE u 1 1 0", "-ERR 1 tokens in 0s: the rate must be at most 1000000 tokens per second "},
		{"CL.THROTTLE u -1 1 1", `-ERR "-1" must be a non-negative integer `},
		{"TAKE per-user alice\r\ntake per-user alice 99", "*5 :0 :100 :99 :-1 :1 *5 :0 :100 :0 :-1 :10 "},
		{"TAKE per-user a=b 5", "*5 :0 :100 :95 :-1 :1 "},
		{"TAKE per-user idempotency_key=k", "*5 :0 :100 :99 :-1 :1 "},
		{"TAKE per-user once 5 idempotency_key=k\r\nTAKE per-user once cost=5 idempotency_key=k", "*6 :0 :100 :95 :-1 :1 :0 *6 :0 :100 :95 :-1 :1 :1 "},
		{"REFUND per-user once 5 idempotency_key=k", "*4 $5 again :0 $6 tokens *2 $8 per-user :5 "},
		{"TAKE per-usr alice", `-ERR unknown limit "per-usr"; GET /v1/limits lists the active limits `},
		{"TAKE per-user", "-ERR usage: TAKE LIMIT KEY [COST], or TAKE GROUP org=acme user=ann tokens=900 "},
		{"TAKE burst org=acme user=ann tokens=900", "*5 :0 :60 :59 :-1 :86400 "},
		{"TAKE burst org=acme", "-ERR the key user is missing (burst is keyed by org, user); write TAKE burst org=… user=… "},
		{"TAKE throttle tenant-7 capacity=100 refill_rate=10", "*5 :0 :100 :99 :-1 :1 "},
		{"CHARGE tokens org=acme tokens=900", "*5 :0 :1000000 :998200 :-1 "},
		{"SETTLE x used=1", "-ERR "},
		{"SELECT 0\r\nSELECT 1", "+OK -ERR only database 0 is supported "},
		{"PING\r\nPING hi\r\nCLIENT ID", "+PONG $2 hi :"},
		{"SET a b", "-ERR unknown command 'SET'; the rate limiting commands are TAKE, CL.THROTTLE, DECIDE, RESERVE, SETTLE, RENEW, CHARGE, REFUND and RESET "},
	} {
		if got := fixture.RedisReplies(t, address, c[0]+"\r\nQUIT\r\n"); !strings.HasPrefix(got, c[1]) || !strings.HasSuffix(got, "+OK ") {
			t.Errorf("%s: %s\nwant %s", c[0], got, c[1])
		}
	}
	if got := fixture.RedisReplies(t, address, "POST / HTTP/1.1\r\nHost: x\r\n\r\nTAKE per-user alice\r\n"); got != "-ERR this port serves the Redis protocol, not HTTP " {
		t.Errorf("a web page gets %q", got)
	}
}

// A go-redis client reserves and settles, with both versions of the protocol and in pipelines.
func TestAClientOfRedis(t *testing.T) {
	for _, protocol := range []int{2, 3} {
		n, address := redisNode(t, nil)
		c := redis.NewClient(&redis.Options{Addr: address, Protocol: protocol})
		defer c.Close()
		ctx := t.Context()
		reserved, err := c.Do(ctx, "RESERVE", "chat", "org=acme", "user=ann", "model=m1", "tokens=4000", "usd_micros=9000", "ttl=10s").Slice()
		if err != nil || len(reserved) != 6 {
			t.Fatal(reserved, err)
		}
		id, err := c.Do(ctx, "RENEW", reserved[0], "tokens=100", "usd_micros=100").Text()
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Do(ctx, "SETTLE", id, "tokens=1052", "usd_micros=1630").Err(); err != nil {
			t.Error(err)
		}
		if a := n.Call(t, "GET", "/v1/buckets/tokens/acme", ""); !strings.Contains(a.Text, `"used":1152,`) {
			t.Error(a.Text)
		}
		answers, err := c.Pipelined(ctx, func(p redis.Pipeliner) error {
			for range 150 {
				p.Do(ctx, "TAKE", "per-user", "bob")
			}
			return nil
		})
		passed := 0
		for _, a := range answers {
			if numbers, err := a.(*redis.Cmd).Int64Slice(); err == nil && numbers[0] == 0 {
				passed++
			}
		}
		if err != nil || passed < 100 || passed > 105 {
			t.Errorf("%d of 150 passed, %v", passed, err)
		}
	}
}

// Takes need no token unless require_token is set. Commands such as CHARGE need the API token.
func TestTheRedisPortAsksForTheToken(t *testing.T) {
	t.Setenv("TEST_API_TOKEN", fixture.ClientsToken)
	for require, take := range map[bool]string{false: "*5 ", true: "-NOAUTH authentication required: send AUTH TOKEN"} {
		_, address := redisNode(t, func(c *config.Config) { c.APITokenEnv, c.APIRequireToken = "TEST_API_TOKEN", require })
		for _, c := range [][2]string{
			{"TAKE per-user alice", take},
			{"CHARGE per-user alice", "-NOAUTH authentication required: send AUTH TOKEN"},
			{"AUTH wrong", "-WRONGPASS"},
			{"AUTH " + fixture.ClientsToken + "\r\nCHARGE per-user alice", "+OK *5 "},
			{"HELLO 3 AUTH default " + fixture.ClientsToken + "\r\nTAKE per-user alice", "%7 "},
		} {
			if got := fixture.RedisReplies(t, address, c[0]+"\r\nQUIT\r\n"); !strings.HasPrefix(got, c[1]) {
				t.Errorf("require_token %v, %s: %s\nwant %s", require, c[0], got, c[1])
			}
		}
	}
}

// A client that stops in the middle of a command is cut off. One that is silent between commands is
// not.
func TestHalfACommandIsCutOff(t *testing.T) {
	tier.Integration(t)
	_, address := redisNode(t, nil)
	silent, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if got := fixture.RedisReplies(t, address, "*2\r\n$4\r\nTAKE"); got != "" {
		t.Errorf("%q", got)
	}
	fmt.Fprint(silent, "PING\r\n")
	if line, err := bufio.NewReader(silent).ReadString('\n'); line != "+PONG\r\n" {
		t.Errorf("%q, %v", line, err)
	}
}

// A stopping node replies to the commands that it has received, and then closes the connection, so
// that clients move to another node.
func TestAStopAnswersWhatHasCome(t *testing.T) {
	c := fixture.Config(t)
	c.Redis = "127.0.0.1:0"
	_, at, stop := nodetest.Start(t, c, inside.New)
	conn, err := net.Dial("tcp", at.Redis)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "PING\r\n")
	in := bufio.NewReader(conn)
	if line, err := in.ReadString('\n'); err != nil {
		t.Fatal(line, err)
	}
	stop() // an idle client must not delay the stop
	if _, err := in.ReadByte(); err != io.EOF {
		t.Errorf("the connection ends with %v", err)
	}
}
