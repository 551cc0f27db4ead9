package redis

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	goredis "github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/persist"
)

// lookScript returns the version and size of each key in KEYS and ARGV. The version is empty if the
// key does not hold one of our values.
const lookScript = `
local found = {}
for _, keys in ipairs({KEYS, ARGV}) do
  for _, key in ipairs(keys) do
    local v = redis.pcall('HGET', key, 'v')
    if type(v) == 'table' and not string.find(v.err, 'WRONGTYPE') then return v end
    found[#found + 1] = type(v) == 'string' and {v, redis.call('HSTRLEN', key, 'd')} or {'', 0}
  end
end
return found`

// Look returns the entries for those of the keys that exist, and transfers only a few bytes for
// each. If all keys exist, it sends one command to each master for every 500 keys. That matters
// because every snapshot calls Look, and some services bill by the command.
func (r *Store) Look(ctx context.Context, keys []string) ([]persist.Entry, error) {
	entries := make([]persist.Entry, len(keys))
	for i, key := range keys {
		entries[i].Key = key
	}
	var err error
	for some := range slices.Chunk(entries, batchKeys) {
		if err = r.lookTogether(ctx, some); err != nil {
			break
		}
	}
	var found, rest []persist.Entry
	for _, e := range entries {
		if e.Version != 0 {
			found = append(found, e)
		} else {
			rest = append(rest, e)
		}
	}
	if err != nil && len(found) == 0 {
		return nil, r.fail("list", err)
	}
	// A script for many keys may be rejected, or miss keys that are on another server. Only a
	// script for one key proves that it is absent.
	err = r.each(ctx, "list", rest, nil, func(e persist.Entry) []any { return []any{"EVAL", lookScript, 1, e.Key} }, func(key string, reply any) error {
		if e, ok := parseLook(key, reply, 0); ok {
			found = append(found, e)
		}
		return nil
	})
	return found, err
}

// lookTogether sends one script to each master, and sets Version and Size of the entries that it
// finds. It returns an error only if no server replied.
func (r *Store) lookTogether(ctx context.Context, entries []persist.Entry) error {
	masters, err := r.clusterMasters(ctx, entries)
	if err != nil {
		return err
	}
	var firsts []persist.Entry              // the first key of each master, by which its script is routed
	groups := map[string][]*persist.Entry{} // each master's entries, indexed by its first key
	firstOf := map[*goredis.Client]string{}
	for i, e := range entries {
		var master *goredis.Client
		if masters != nil {
			master = masters[i]
		}
		if _, ok := firstOf[master]; !ok {
			firstOf[master], firsts = e.Key, append(firsts, e)
		}
		groups[firstOf[master]] = append(groups[firstOf[master]], &entries[i])
	}
	replies, err := r.pipeline(ctx, firsts, func(first persist.Entry) []any {
		declared := len(groups[first.Key])
		if masters != nil {
			declared = 1 // Redis Cluster requires declared keys to share a slot, but lets a script read any key of its server
		}
		command := []any{"EVAL", lookScript, declared}
		for _, e := range groups[first.Key] {
			command = append(command, e.Key)
		}
		return command
	})
	if !slices.ContainsFunc(replies, succeeded) && !isReply(err) {
		return cmp.Or(err, errNoReply)
	}
	for i, reply := range replies {
		if !succeeded(reply) {
			continue
		}
		for n, e := range groups[firsts[i].Key] {
			*e, _ = parseLook(e.Key, reply.(*goredis.Cmd).Val(), n)
		}
	}
	return nil
}

// parseLook returns the entry for the nth key in a reply of lookScript, and whether that key holds
// one of our values.
func parseLook(key string, reply any, n int) (persist.Entry, bool) {
	if all, _ := reply.([]any); n < len(all) {
		if fields, _ := all[n].([]any); len(fields) == 2 {
			if version, ok := parseVersion(fmt.Sprint(fields[0])); ok {
				size, _ := fields[1].(int64)
				return persist.Entry{Key: key, Version: version, Size: int(size)}, true
			}
		}
	}
	return persist.Entry{Key: key}, false
}
