package speed_test

import (
	"fmt"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/redis"
)

const slidingLimit = `limits: [{name: api, capacity: 1000, window: minute, sliding: true}]`

// slidingLog is slidingLimit as a Redis script, with one member of a sorted set for each allowed
// request. It replies like tokenBucket. Times are in microseconds. A member includes the count, so
// that two requests in the same microsecond stay distinct.
const slidingLog = `
local capacity, window = 1000, 60
local time = redis.call('TIME')
local now = time[1]*1e6 + time[2]
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now - window*1e6)
local used = redis.call('ZCARD', KEYS[1])
if used >= capacity then
	local oldest = redis.call('ZRANGE', KEYS[1], 0, 0, 'WITHSCORES')[2]
	return {1, capacity, 0, math.ceil((oldest - now)/1e6 + window), window}
end
redis.call('ZADD', KEYS[1], now, time[1] .. '.' .. time[2] .. '.' .. used)
redis.call('EXPIRE', KEYS[1], window)
return {0, capacity, capacity - used - 1, -1, window}`

// BenchmarkSlidingLog is BenchmarkRedisPort for a sliding window, which it compares with a sliding
// log in a sorted set of one Redis server. A ratio above 1 means that the node is faster.
func BenchmarkSlidingLog(b *testing.B) {
	server := redis.Start(b, redis.Options{Args: []string{"--appendonly", "no"}})
	sha, err := server.Ask("SCRIPT", "LOAD", slidingLog)
	if err != nil {
		b.Fatal(err)
	}
	// The load only sends requests that are allowed, so check first that the script enforces the limit.
	for i := range 1001 {
		reply, err := server.Ask("EVALSHA", fmt.Sprint(sha), "1", "probe")
		if allowed := fmt.Sprint(reply) == fmt.Sprintf("[0 1000 %d -1 60]", 999-i); err != nil || allowed != (i < 1000) {
			b.Fatalf("request %d: %v, %v", i+1, reply, err)
		}
	}
	addr := process.FreeAddr(b)
	process.Start(b, process.Options{Config: slidingLimit, Env: []string{"OPENCLAW_REDIS=" + addr}})
	compareRates(b, &takeLoad{addrs: []string{addr}, command: []string{"TAKE", "api"}},
		&takeLoad{addrs: []string{server.Addr}, command: []string{"EVALSHA", fmt.Sprint(sha), "1"}})
}
