package redis_test

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

// go-redis reads the replies to its typed commands, and its transactions run completely or take
// nothing.
func TestGoRedisTransactionsAndHandshake(t *testing.T) {
	for _, protocol := range []int{2, 3} {
		_, address := redisNode(t, nil)
		c := redis.NewClient(&redis.Options{Addr: address, Protocol: protocol})
		defer c.Close()
		ctx := t.Context()
		transact := func(last string) ([]redis.Cmder, error) {
			return c.TxPipelined(ctx, func(p redis.Pipeliner) error {
				p.Do(ctx, "TAKE", "tokens", "org=acme", "tokens=10")
				p.Do(ctx, last, "tokens", "org=acme", "tokens=10")
				return nil
			})
		}
		if _, err := transact("TAEK"); err == nil {
			t.Errorf("RESP%d: no error for an unknown command", protocol)
		}
		replies, err := transact("TAKE")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := replies[1].(*redis.Cmd).Int64Slice(); err != nil || got[1]-got[2] != 20 {
			t.Errorf("RESP%d: %v, %v; want 20 tokens used", protocol, got, err)
		}

		if got, err := c.ConfigGet(ctx, "databases").Result(); err != nil || got["databases"] != "1" {
			t.Errorf("RESP%d: CONFIG GET: %v, %v", protocol, got, err)
		}
		if got, err := c.InfoMap(ctx).Result(); err != nil || got["Server"]["redis_mode"] != "standalone" {
			t.Errorf("RESP%d: INFO: %v, %v", protocol, got, err)
		}
		if first, second := fixture.RedisReplies(t, address, "CLIENT ID\r\nQUIT\r\n"), fixture.RedisReplies(t, address, "CLIENT ID\r\nQUIT\r\n"); first == second {
			t.Errorf("two connections have the id %s", first)
		}
	}
}

func TestRedisRequestMetrics(t *testing.T) {
	n, address := redisNode(t, nil)
	const reserve = "RESERVE chat org=acme user=ann model=m1 tokens=1 usd_micros=3000000"
	fixture.RedisReplies(t, address, strings.Join([]string{
		"CL.THROTTLE u 1 1 3600", "cl.throttle u 1 1 3600", "CL.THROTTLE u 1 1 3600",
		reserve, reserve,
		"TAKE misspelt ann", "AUTH wrong", "INVENTED1", "INVENTED2",
		"MULTI", "TAKE per-user ann", "EXEC",
		"MULTI", "TAKE per-user ann", "DISCARD",
		"EXEC", "PING", "QUIT\r\n",
	}, "\r\n"))
	page := n.Scrape(t,
		`redis_requests_total{command="cl.throttle",result="ok"} 2`,
		`redis_requests_total{command="cl.throttle",result="denied"} 1`,
		`redis_requests_total{command="reserve",result="ok"} 1`,
		`redis_requests_total{command="reserve",result="denied"} 1`,
		`redis_requests_total{command="take",result="ok"} 1`,
		`redis_requests_total{command="take",result="error"} 1`,
		`redis_requests_total{command="take",result="denied"} 0`,
		`redis_requests_total{command="auth",result="unauthorized"} 1`,
		`redis_requests_total{command="unknown",result="error"} 2`,
		`redis_requests_total{command="multi",result="ok"} 2`,
		`redis_requests_total{command="exec",result="ok"} 1`,
		`redis_requests_total{command="exec",result="error"} 1`,
		`redis_requests_total{command="ping",result="ok"} 1`,
		`redis_request_duration_seconds_count `,
	)
	if strings.Contains(strings.ToLower(page), `"invented`) || strings.Contains(page, "redis_request_duration_seconds_count 0") {
		t.Errorf("a client has chosen a label, or no latency was observed:\n%s", page)
	}
}
