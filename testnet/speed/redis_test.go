package speed_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/redis"
)

// BenchmarkRedisPort compares the decisions per second of a node's Redis port with those of one
// Redis server that runs a token bucket script. The client is that of BenchmarkStrict, and does not
// pipeline. A ratio above 1 means that the node is faster.
func BenchmarkRedisPort(b *testing.B) {
	server := redis.Start(b, redis.Options{Args: []string{"--appendonly", "no"}})
	sha, err := server.Ask("SCRIPT", "LOAD", tokenBucket)
	if err != nil {
		b.Fatal(err)
	}
	addr := process.FreeAddr(b)
	process.Start(b, process.Options{Config: strings.Replace(strictLimit, ", strict: true", "", 1), Env: []string{"OPENCLAW_REDIS=" + addr}})
	compareRates(b, &takeLoad{addrs: []string{addr}, command: []string{"TAKE", "api"}},
		&takeLoad{addrs: []string{server.Addr}, command: []string{"EVALSHA", fmt.Sprint(sha), "1"}})
}
