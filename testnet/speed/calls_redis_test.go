package speed_test

import (
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// These scripts do the jobs of callsConfig in Redis. Like TAKE, each returns an array that starts
// with 1 for a denial.
const (
	luaNow = `
local time = redis.call('TIME')
local now = time[1] + time[2]/1e6`

	// luaBucket and luaQuota define functions that check a limit. If it allows the request, they return
	// a function that takes the token, so that a group takes from all of its limits or from none.
	luaBucket = luaNow + `
local function bucket(key, capacity, rate)
	local b = redis.call('HMGET', key, 'tokens', 'at')
	local left = math.min(capacity, (b[1] or capacity) + (now - (b[2] or now))*rate) - 1
	return left >= 0 and function()
		local full = math.ceil((capacity - left)/rate)
		redis.call('HSET', key, 'tokens', left, 'at', now)
		redis.call('EXPIRE', key, full)
		return {0, capacity, left, -1, full}
	end
end`
	luaQuota = `
local function quota(key)
	return tonumber(redis.call('GET', key) or 0) < 1e5 and function()
		local used = redis.call('INCR', key)
		if used == 1 then redis.call('EXPIRE', key, 2592000) end
		return {0, 1e5, 1e5 - used, -1, 2592000}
	end
end`
	luaTakeOrDeny = `
if not take then return {1, 0, 0, 1, 1} end`
	luaTake = luaBucket + `
local take = bucket(KEYS[1], 1e5, 1/3600)` + luaTakeOrDeny
)

var redisScripts = map[string]string{
	"bucket": luaTake + `
return take()`,
	"empty": luaBucket + `
local take = bucket(KEYS[1], 1, 1/86400)` + luaTakeOrDeny + `
return take()`,
	"quota": luaQuota + `
local take = quota(KEYS[1])` + luaTakeOrDeny + `
return take()`,
	"sliding": luaNow + `
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now - 3600)
local used = redis.call('ZCARD', KEYS[1])
if used >= 1e5 then return {1, 0, 0, 1, 1} end
redis.call('ZADD', KEYS[1], now, time[1] .. '.' .. time[2] .. '.' .. used)
redis.call('EXPIRE', KEYS[1], 3600)
return {0, 1e5, 1e5 - used - 1, -1, 3600}`,
	"group": luaBucket + luaQuota + `
local first, second, third = bucket(KEYS[1], 1e5, 1/3600), bucket(KEYS[2], 1e5, 1/3600), quota(KEYS[3])
local take = third and second and first` + luaTakeOrDeny + `
second()
third()
return take()`,
	"reserve": luaTake + `
redis.call('SET', KEYS[2], 1, 'EX', 60)
return take()`,
	"settle": `
local estimate = redis.call('GETDEL', KEYS[2])
if estimate then redis.call('HINCRBYFLOAT', KEYS[1], 'tokens', estimate - ARGV[1]) end
return {0}`,
	"acquire": luaNow + `
redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now)
local used = redis.call('ZCARD', KEYS[1])
if used >= 1e5 then return {1, 0, 0, 1, 1} end
redis.call('ZADD', KEYS[1], now + 60, ARGV[1])
redis.call('EXPIRE', KEYS[1], 60)
return {0, 1e5, 1e5 - used - 1, -1, -1}`,
	"vote": luaTake + `
take()
if redis.call('HSET', KEYS[2], ARGV[1], 1) == 0 then return {0} end
local up = redis.call('HINCRBY', KEYS[3], 'up', 1)
redis.call('ZADD', KEYS[4], up/(up + 3.84), ARGV[2])
return {0, up}`,
}

var scriptHashes = func() map[string]string {
	hashes := map[string]string{}
	for name, text := range redisScripts {
		hashes[name] = fmt.Sprintf("%x", sha1.Sum([]byte(text)))
	}
	return hashes
}()

func script(name string, keys ...string) []string {
	return append([]string{"EVALSHA", scriptHashes[name], strconv.Itoa(len(keys))}, keys...)
}

// redisCommand returns the command for a call that needs only one.
func redisCommand(c call, key func() string) []string {
	switch {
	case c.Op == "none":
		return []string{"PING"}
	case c.Op == "charge":
		return []string{"INCRBY", "quota:" + key(), "1"}
	case c.Op == "vote":
		rater, subject := key(), key()
		return append(script("vote", "bucket:"+rater, "votes:"+subject, "totals:"+subject, "ranking"), rater, subject)
	case c.Op == "lookup" && c.Count == 1:
		return []string{"HMGET", "totals:" + key(), "up", "down"}
	case c.Op == "lookup":
		return append([]string{"ZMSCORE", "ranking"}, several(c.Count, key)...)
	case c.Op == "ranking":
		return []string{"ZREVRANGE", "ranking", "0", strconv.Itoa(c.Count - 1), "WITHSCORES"}
	case c.Limit == "group":
		user := key()
		return script("group", "bucket:"+user, "second:"+user, "quota:"+user)
	case c.Limit == "strict":
		return script("bucket", "strict:"+key())
	}
	return script(c.Limit, c.Limit+":"+key())
}

// redisSender calls Redis itself.
func redisSender(at endpoints) sender {
	conn := dial(at.Redis)
	return func(c call, key func() string) bool {
		if c.Op == "reserve" {
			user, id := key(), strconv.FormatUint(rand.Uint64(), 36)
			start, end := script("reserve", "bucket:"+user, id), append(script("settle", "bucket:"+user, id), "1")
			if c.Limit == "slots" {
				start, end = append(script("acquire", "slots:"+user), id), []string{"ZREM", "slots:" + user, id}
			}
			return conn.pipeline(start)[0] == ":0" && conn.pipeline(end) != nil
		}
		commands := [][]string{redisCommand(c, key)}
		for c.Op == "batch" && len(commands) < c.Count {
			commands = append(commands, redisCommand(c, key))
		}
		if at.Wait {
			commands = append(commands, []string{"WAIT", "1", "0"}) // without a timeout, so any reply means success
		}
		first := conn.pipeline(commands...)[0]
		return commands[0][0] != "EVALSHA" || first == ":0"
	}
}

// startRedis starts a primary, and a replica in place of each further node. Durable servers sync
// each write, as a strict limit does. The others store nothing.
func (bed *testbed) startRedis(t testing.TB, durable bool) *target {
	binary := tier.Tool(t, "redis-server")
	to := newTarget()
	to.Wait = durable && bed.nodes > 1
	for i := range bed.nodes {
		addr := process.FreeAddr(t)
		host, port, _ := net.SplitHostPort(addr)
		words := []string{binary, "--bind", host, "--port", port, "--dir", t.TempDir(), "--save", "", "--repl-diskless-sync-delay", "0"}
		if durable {
			words = append(words, "--appendonly", "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0")
		}
		if i == 0 {
			to.Redis = addr
		} else {
			words = append(words, "--replicaof", host, strings.TrimPrefix(to.Redis, host+":"))
		}
		to.start(t, words...)
		nodetest.Eventually(t, "Redis listens", func() bool {
			conn, err := net.Dial("tcp", addr)
			return err == nil && conn.Close() == nil
		})
	}
	primary := goredis.NewClient(&goredis.Options{Addr: to.Redis, Protocol: 2, ReadTimeout: patience})
	t.Cleanup(func() { primary.Close() })
	nodetest.Eventually(t, "the replicas are online", func() bool {
		return strings.Count(primary.Info(t.Context(), "replication").Val(), "state=online") == bed.nodes-1
	})
	for _, text := range redisScripts {
		if err := primary.ScriptLoad(t.Context(), text).Err(); err != nil {
			t.Fatal(err)
		}
	}
	to.load = func(t testing.TB, c call, keys int) { loadRedis(t, primary, c, keys) }
	return to
}

func loadRedis(t testing.TB, primary *goredis.Client, c call, keys int) {
	for batch := range slices.Chunk(keyNames(keys), 1000) {
		pipe := primary.Pipeline()
		for _, name := range batch {
			var words []any
			for _, word := range redisCommand(c, func() string { return name }) {
				words = append(words, word)
			}
			pipe.Do(t.Context(), words...)
		}
		if _, err := pipe.Exec(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
