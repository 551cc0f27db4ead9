package speed_test

import (
	"bufio"
	"cmp"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/redis"
)

const (
	strictConnections = 64
	strictKeys        = 100_000
	strictLimit       = `limits: [{name: api, capacity: 1000, refill_rate: 1/m, strict: true}]`
)

// tokenBucket is strictLimit as a Redis script. Like TAKE, it returns five integers, of which the
// first is 0 if the request is allowed.
const tokenBucket = `
local capacity, rate = 1000, 1/60
local time = redis.call('TIME')
local now = time[1] + time[2]/1e6
local bucket = redis.call('HMGET', KEYS[1], 'tokens', 'at')
local tokens = math.min(capacity, (bucket[1] or capacity) + (now - (bucket[2] or now))*rate)
if tokens < 1 then
	return {1, capacity, 0, math.ceil((1 - tokens)/rate), math.ceil((capacity - tokens)/rate)}
end
tokens = tokens - 1
local full = math.ceil((capacity - tokens)/rate)
redis.call('HSET', KEYS[1], 'tokens', tokens, 'at', now)
redis.call('EXPIRE', KEYS[1], full)
return {0, capacity, tokens, -1, full}`

// BenchmarkStrict compares the allowed decisions per second of a strict limit on three nodes with
// those of a Redis primary with two replicas. Both are called by the same client over the Redis
// protocol. A ratio above 1 means that the nodes are faster.
func BenchmarkStrict(b *testing.B) {
	b.Run("redis", func(b *testing.B) { compareRates(b, strictCluster(b), replicatedRedis(b)) })
}

func compareRates(b *testing.B, ours, theirs *takeLoad) {
	ours.perSecond(b) // warm up
	theirs.perSecond(b)
	ours.rates, theirs.rates = nil, nil
	byTurns(b, 7, func() float64 { return ours.perSecond(b) }, func() float64 { return theirs.perSecond(b) })
	b.ReportMetric(median(ours.rates), "ours/s")
	b.ReportMetric(median(theirs.rates), "theirs/s")
}

// strictCluster starts three nodes, and waits until all of them vote.
func strictCluster(b *testing.B) *takeLoad {
	load := &takeLoad{command: []string{"TAKE", "api"}}
	var nodes []*process.Node
	var join []string
	for i := range 3 {
		addr := process.FreeAddr(b)
		n := process.Start(b, process.Options{Node: fmt.Sprint("edge-", i+1), Join: join, Config: strictLimit, Env: []string{"OPENCLAW_REDIS=" + addr}})
		nodes, join, load.addrs = append(nodes, n), []string{n.Gossip}, append(load.addrs, addr)
	}
	for _, n := range nodes {
		n.Eventually(time.Minute, "has a coordinator and three voters", func() bool {
			return n.Metric("openclaw_strict_available") == 1 && n.Metric("openclaw_strict_voters") == 3
		})
	}
	return load
}

// replicatedRedis starts a primary and two replicas, which sync every write.
func replicatedRedis(b *testing.B) *takeLoad {
	primary := redis.Start(b, redis.Options{Args: []string{"--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"}})
	host, port, _ := net.SplitHostPort(primary.Addr)
	for range 2 {
		redis.Start(b, redis.Options{Args: []string{"--appendonly", "yes", "--appendfsync", "always", "--replicaof", host, port}})
	}
	nodetest.Eventually(b, "both replicas are online", func() bool {
		info, _ := primary.Ask("INFO", "replication")
		return strings.Count(fmt.Sprint(info), "state=online") == 2
	})
	sha, err := primary.Ask("SCRIPT", "LOAD", tokenBucket)
	if err != nil {
		b.Fatal(err)
	}
	return &takeLoad{addrs: []string{primary.Addr}, command: []string{"EVALSHA", fmt.Sprint(sha), "1"}, wait: true}
}

// takeLoad is a minimal Redis client. It shares the CPU with the servers, so a slower one would
// move the ratio toward 1.
type takeLoad struct {
	addrs   []string  // the connections are spread over these
	command []string  // without the key, which is the last argument
	wait    bool      // send WAIT 1 in the same write as the command
	rates   []float64 // results of perSecond
}

// perSecond sends requests for one second, one at a time on each connection, and returns the rate.
// Every request must be allowed.
func (l *takeLoad) perSecond(b *testing.B) float64 {
	conns := make([]net.Conn, strictConnections)
	for i := range conns {
		conn, err := net.Dial("tcp", l.addrs[i%len(l.addrs)])
		if err != nil {
			b.Fatal(err)
		}
		defer conn.Close()
		conns[i] = conn
	}
	var allowed atomic.Int64
	var clients errgroup.Group
	began := time.Now()
	for _, conn := range conns {
		clients.Go(func() error { return l.send(conn, began.Add(time.Second), &allowed) })
	}
	if err := clients.Wait(); err != nil {
		b.Fatalf("%s: %v", l.command[0], err)
	}
	rate := float64(allowed.Load()) / time.Since(began).Seconds()
	l.rates = append(l.rates, rate)
	return rate
}

func (l *takeLoad) send(conn net.Conn, until time.Time, allowed *atomic.Int64) error {
	if err := conn.SetDeadline(until.Add(time.Minute)); err != nil {
		return err
	}
	head := fmt.Sprintf("*%d\r\n", len(l.command)+1)
	for _, word := range l.command {
		head += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
	}
	tail, lines := "\r\n", 6
	if l.wait {
		tail, lines = "\r\n*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n", 7 // without a timeout, so any reply means success
	}
	request, replies := []byte(head+"$6\r\n"), bufio.NewReader(conn)
	for time.Now().Before(until) {
		key := 100_000 + rand.Int64N(strictKeys) // six digits
		full := append(strconv.AppendInt(request, key, 10), tail...)
		request = full[:len(request)] // reuse the buffer
		if _, err := conn.Write(full); err != nil {
			return err
		}
		for i := range lines {
			line, err := replies.ReadSlice('\n')
			if err != nil || line[0] == '-' || i == 1 && string(line) != ":0\r\n" {
				return cmp.Or(err, fmt.Errorf("the request was not allowed: line %d of the reply is %q", i+1, line))
			}
		}
		allowed.Add(1)
	}
	return nil
}
