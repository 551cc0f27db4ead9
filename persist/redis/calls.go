package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/batch"
)

const (
	batchBytes = 2 << 20 // most bytes in one pipeline, unless a single value is larger
	batchKeys  = 500
	maxKeys    = 1 << 20 // most keys in a listing; that many take about 100 MB

	// slowReads is how many times its size a value counts after a Get has failed. That gives a
	// narrow link smaller pipelines, and more time for each byte.
	slowReads = 8
)

// The scripts get the key as KEYS[1].
const (
	// ARGV: version, data.
	putScript = `
local held = redis.call('HGET', KEYS[1], 'v')
if held and held > ARGV[1] then return 0 end
redis.call('HSET', KEYS[1], 'v', ARGV[1], 'd', ARGV[2])
return 1`

	// ARGV: version, or "" for any.
	deleteScript = `
local held = redis.call('HGET', KEYS[1], 'v')
if held and (ARGV[1] == '' or held == ARGV[1]) then return redis.call('DEL', KEYS[1]) end
return 0`
)

func formatVersion(v uint64) string { return fmt.Sprintf("%020d", v) }

func parseVersion(text string) (v uint64, ok bool) {
	v, err := strconv.ParseUint(text, 10, 64)
	return v, err == nil && len(text) == 20
}

// Put stores the values in pipelines of up to batchBytes. It stops after a pipeline that fails as a
// whole.
func (r *Store) Put(ctx context.Context, values []persist.Value) error {
	var keys []persist.Entry
	byKey, failed := make(map[string]persist.Value, len(values)), map[string]*persist.Error{}
	for _, v := range values {
		if len(v.Data) > persist.MaxValue {
			failed[v.Key] = &persist.Error{
				Store: "redis", Op: "put", Kind: persist.Rejected,
				Err: fmt.Errorf("%s is %d bytes (maximum %d)", v.Key, len(v.Data), persist.MaxValue),
			}
			continue
		}
		keys, byKey[v.Key] = append(keys, persist.Entry{Key: v.Key, Size: len(v.Data)}), v
	}
	return r.each(ctx, "put", keys, failed, func(e persist.Entry) []any {
		return []any{"EVAL", putScript, 1, e.Key, formatVersion(byKey[e.Key].Version), byKey[e.Key].Data}
	}, nil)
}

// Delete removes each key whose version matches, or is given as 0. The comparison and the deletion
// are atomic.
func (r *Store) Delete(ctx context.Context, keys []persist.Entry) error {
	small := slices.Clone(keys)
	for i := range small {
		small[i].Size = 0 // no data is sent
	}
	return r.each(ctx, "delete", small, nil, func(e persist.Entry) []any {
		version := ""
		if e.Version != 0 {
			version = formatVersion(e.Version)
		}
		return []any{"EVAL", deleteScript, 1, e.Key, version}
	}, nil)
}

// Get reads the keys in pipelines of up to batchBytes, and calls the function each for every key
// that exists.
func (r *Store) Get(ctx context.Context, keys []persist.Entry, each func(persist.Value) error) error {
	sized := slices.Clone(keys)
	for i := range sized {
		sized[i].Size = cmp.Or(sized[i].Size, 1<<20)
		if r.readsSlowly.Load() {
			sized[i].Size *= slowReads
		}
	}
	err := r.each(ctx, "get", sized, nil, func(e persist.Entry) []any { return []any{"HMGET", e.Key, "v", "d"} }, func(key string, reply any) error {
		fields := reply.([]any)
		text, found := fields[0].(string)
		if !found {
			return nil
		}
		version, _ := parseVersion(text)
		data, _ := fields[1].(string)
		return each(persist.Value{Key: key, Version: version, Data: []byte(data)})
	})
	r.readsSlowly.Store(err != nil)
	return err
}

// List walks over all keys of the database, so it takes longer where other programs use it too.
// Keys that hold no value of ours are left out. What was found before an error is returned with it.
func (r *Store) List(ctx context.Context, prefix string) ([]persist.Entry, error) {
	keys, scanErr := r.scan(ctx, prefix)
	found, err := r.Look(ctx, keys)
	if scanErr != nil {
		return found, r.fail("list", scanErr)
	}
	return found, err
}

// scan returns all keys that begin with prefix, each once, in order.
func (r *Store) scan(ctx context.Context, prefix string) ([]string, error) {
	defer r.interruptOnCancel(ctx)()
	var mu sync.Mutex // a cluster's masters are scanned at the same time
	found := map[string]bool{}
	pattern := globEscape.Replace(prefix) + "*"
	walk := func(ctx context.Context, node goredis.Cmdable) error {
		for cursor := uint64(0); ; {
			ctx, cancel := r.withTimeout(ctx, 0)
			page, next, err := node.Scan(ctx, cursor, pattern, 1000).Result()
			cancel()
			if err != nil {
				return err
			}
			mu.Lock()
			for _, key := range page {
				found[key] = true
			}
			n := len(found)
			mu.Unlock()
			if n > maxKeys {
				return fmt.Errorf("more than %d keys begin with %s", maxKeys, prefix)
			}
			if cursor = next; cursor == 0 {
				return nil
			}
		}
	}
	to, err := r.route(ctx, nil)
	if c, ok := to.client.(*goredis.ClusterClient); err == nil && ok {
		// ForEachMaster first reloads the map from Redis Cluster's hash slots to servers, so it
		// visits the current masters.
		err = c.ForEachMaster(ctx, func(ctx context.Context, node *goredis.Client) error { return walk(ctx, node) })
	} else if err == nil {
		if err = walk(ctx, to.client); suggestsFailover(err) {
			if to, changed := r.reroute(ctx, nil, to); changed {
				err = walk(ctx, to.client)
			}
		}
	}
	return slices.Sorted(maps.Keys(found)), err
}

var globEscape = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`)

// each sends one command per key, in pipelines, and passes the replies to the callback read, if
// there is one. The Size of an entry must be the number of bytes sent or expected, which determines
// the batches and their timeouts.
func (r *Store) each(ctx context.Context, op string, keys []persist.Entry, failed map[string]*persist.Error,
	command func(persist.Entry) []any, read func(key string, reply any) error) error {
	size := func(e persist.Entry) int { return e.Size }
	return batch.Call(batch.Split(keys, size, batchKeys, batchBytes), failed, 0, func(keys []persist.Entry) (map[string]*persist.Error, error) {
		replies, err := r.pipeline(ctx, keys, command)
		if !slices.ContainsFunc(replies, succeeded) {
			return nil, r.fail(op, cmp.Or(err, errNoReply))
		}
		failed := map[string]*persist.Error{}
		for i, e := range keys {
			if !succeeded(replies[i]) {
				failed[e.Key] = r.fail(op, cmp.Or(replies[i].Err(), errNoReply))
			} else if read != nil {
				if err := read(e.Key, replies[i].(*goredis.Cmd).Val()); err != nil {
					return nil, batch.Stop(err)
				}
			}
		}
		return failed, nil
	})
}

// send makes one attempt at a pipeline.
func (r *Store) send(ctx context.Context, client goredis.Cmdable, keys []persist.Entry, command func(persist.Entry) []any) ([]goredis.Cmder, error) {
	size := 0
	for _, e := range keys {
		size += e.Size
	}
	ctx, cancel := r.withTimeout(ctx, size)
	defer cancel()
	return client.Pipelined(ctx, func(p goredis.Pipeliner) error {
		for _, e := range keys {
			p.Do(ctx, command(e)...)
		}
		return nil
	})
}

// interruptOnCancel keeps a server that hangs from delaying the stop of a node.
func (r *Store) interruptOnCancel(ctx context.Context) (stop func()) {
	done := make(chan struct{})
	disarm := context.AfterFunc(ctx, func() {
		defer close(done)
		if errors.Is(ctx.Err(), context.Canceled) {
			r.conns.interrupt()
		}
	})
	return func() {
		if !disarm() {
			<-done // or it could interrupt the next call
		}
	}
}

// withTimeout returns a context with the timeout for a call that sends or expects size bytes.
func (r *Store) withTimeout(ctx context.Context, size int) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, r.timeout+time.Duration(size)*time.Second/(1<<20))
}

// succeeded reports whether a command got a reply. Checking its error is not enough: if connecting
// failed because of a wrong password, commands have neither a reply nor an error.
func succeeded(cmd goredis.Cmder) bool {
	return cmd.Err() == nil && cmd.(*goredis.Cmd).Val() != nil
}
