package redis

import (
	"context"
	"fmt"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/testnet/redis"
	"github.com/openclaw/edge/testnet/stores"
)

// List must not send one command per key, because every reconcile of the snapshots lists the keys
// of all nodes.
func TestListSendsOneScriptForManyKeys(t *testing.T) {
	s := startRedis(t, redis.Options{})
	r := openRedis(t, s.URL(), false)
	values, _ := segments(1)
	stores.Put(t, r, values...)
	do(t, s, "CONFIG", "RESETSTAT")
	if found, err := r.List(t.Context(), "rating_"); err != nil || len(found) != len(values) {
		t.Errorf("%d keys: %v", len(found), err)
	}
	if stats, _ := s.Ask("INFO", "commandstats"); !strings.Contains(fmt.Sprint(stats), "cmdstat_eval:calls=1,") {
		t.Error(stats)
	}
}

// sameSlotScripts makes a Redis Cluster reject scripts that read keys of several slots, as some
// managed services do.
type sameSlotScripts struct{}

func (sameSlotScripts) DialHook(next goredis.DialHook) goredis.DialHook          { return next }
func (sameSlotScripts) ProcessHook(next goredis.ProcessHook) goredis.ProcessHook { return next }
func (sameSlotScripts) ProcessPipelineHook(next goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []goredis.Cmder) error {
		for _, cmd := range cmds {
			cmd.Args()[1] = fmt.Sprint("#!lua", cmd.Args()[1])
		}
		return next(ctx, cmds)
	}
}

func TestLookWorksWhereScriptsAreConfinedToOneSlot(t *testing.T) {
	t.Parallel()
	r := openRedis(t, redis.StartCluster(t, 1, redis.Options{}).URL(), true)
	values, keys := segments(1)
	stores.Put(t, r, values...)
	r.client.AddHook(sameSlotScripts{})
	if found, err := r.Look(t.Context(), append(keys, "absent")); err != nil || len(found) != len(keys) {
		t.Errorf("%d keys: %v", len(found), err)
	}
}
