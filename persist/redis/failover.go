package redis

import (
	"cmp"
	"context"
	"slices"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/persist"
)

// slotMapTries is how many servers of a Redis Cluster can time out, one after the other, before
// loading the slot map is abandoned.
const slotMapTries = 3

// route is where the commands for some keys go.
type route struct {
	client  goredis.UniversalClient
	masters []*goredis.Client // the master for each key; nil unless the server is a Redis Cluster
}

// pipeline sends one command for each key. If that fails and a master turns out to have been
// replaced, it sends the commands once more. The retry is needed because a dead server sends no
// redirect, and this may be the last call of a node that is stopping.
func (r *Store) pipeline(ctx context.Context, keys []persist.Entry, command func(persist.Entry) []any) ([]goredis.Cmder, error) {
	defer r.interruptOnCancel(ctx)()
	first, err := r.route(ctx, keys)
	if err != nil {
		return nil, err
	}
	replies, err := r.send(ctx, first.client, keys, command)
	if ctx.Err() != nil || !slices.ContainsFunc(replies, func(cmd goredis.Cmder) bool { return suggestsFailover(cmd.Err()) }) {
		return replies, err
	}
	second, changed := r.reroute(ctx, keys, first)
	if !changed {
		return replies, err
	}
	again, err := r.send(ctx, second.client, keys, command)
	for i, reply := range again {
		if succeeded(reply) || !r.mayHaveRun(replies[i]) {
			replies[i] = reply
		}
	}
	return replies, cmp.Or(replies[0].Err(), err)
}

// suggestsFailover reports whether a former master could be the cause of an error.
func suggestsFailover(err error) bool {
	if err == nil {
		return false
	}
	if !isReply(err) {
		return true
	}
	return goredis.IsReadOnlyError(err) || goredis.IsClusterDownError(err) || goredis.IsLoadingError(err) || goredis.IsMasterDownError(err)
}

func (r *Store) mayHaveRun(cmd goredis.Cmder) bool {
	return succeeded(cmd) || cmd.Err() != nil && r.fail("", cmd.Err()).Kind == persist.Unknown
}

// route finds the servers for some keys.
func (r *Store) route(ctx context.Context, keys []persist.Entry) (route, error) {
	if err := notSent(ctx); err != nil {
		return route{}, err
	}
	if r.sentinels != nil {
		master, err := r.sentinels.locate(ctx, nil)
		return route{client: master}, err
	}
	masters, err := r.clusterMasters(ctx, keys)
	return route{r.client, masters}, err
}

// reroute finds the servers again after a route has failed.
func (r *Store) reroute(ctx context.Context, keys []persist.Entry, failed route) (_ route, changed bool) {
	if r.sentinels != nil {
		master, err := r.sentinels.locate(ctx, failed.client)
		return route{client: master}, err == nil && master != failed.client
	}
	cluster, ok := r.client.(*goredis.ClusterClient)
	if !ok {
		return failed, false
	}
	within, cancel := context.WithTimeout(ctx, slotMapTries*r.askTimeout)
	defer cancel()
	// ForEachMaster reloads the slot map and waits for it, which ReloadState does not. If that
	// fails, the map stays as it is.
	_ = cluster.ForEachMaster(within, func(context.Context, *goredis.Client) error { return nil })
	masters, err := r.clusterMasters(ctx, keys)
	return route{r.client, masters}, err == nil && !slices.Equal(masters, failed.masters)
}

// clusterMasters returns the master of each key according to the slot map, which the first call
// loads. It returns nil without Redis Cluster.
func (r *Store) clusterMasters(ctx context.Context, keys []persist.Entry) (masters []*goredis.Client, err error) {
	cluster, ok := r.client.(*goredis.ClusterClient)
	if !ok {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, slotMapTries*r.askTimeout)
	defer cancel()
	masters = make([]*goredis.Client, len(keys))
	for i, e := range keys {
		if masters[i], err = cluster.MasterForKey(ctx, e.Key); err != nil {
			return nil, err
		}
	}
	return masters, nil
}

// clusterHook changes how go-redis loads the slot map from one server of a Redis Cluster.
//
// It limits each command's time. Otherwise a server that hangs would use up the time in which the
// others could be asked.
//
// It also makes go-redis use CLUSTER SLOTS. With a map from CLUSTER SHARDS, ForEachMaster calls
// dead masters that have no slots left, and MasterForKey keeps failing after a failed master was
// replaced. The ACL rules that we advise do not permit that command either.
type clusterHook struct{ timeout time.Duration }

func (h clusterHook) ProcessHook(next goredis.ProcessHook) goredis.ProcessHook {
	return func(ctx context.Context, cmd goredis.Cmder) error {
		ctx, cancel := context.WithTimeout(ctx, h.timeout)
		defer cancel()
		if _, ok := cmd.(*goredis.ClusterShardsCmd); ok {
			// The reply stays empty, so go-redis falls back. It reports only this first command's
			// error, which must therefore be a real one.
			cmd = goredis.NewClusterSlotsCmd(ctx, "cluster", "slots")
		}
		return next(ctx, cmd)
	}
}

func (clusterHook) DialHook(next goredis.DialHook) goredis.DialHook { return next }

func (clusterHook) ProcessPipelineHook(next goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return next
}
