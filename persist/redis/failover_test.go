package redis

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/redis"
	"github.com/openclaw/edge/testnet/stores"
)

// impatient holds URL parameters with short timeouts, for tests that wait for a hung server.
const impatient = "read_timeout=1s&dial_timeout=1s"

var syncAtOnce = []string{"--repl-diskless-sync-delay", "0"}

func do(t *testing.T, s *redis.Server, args ...any) {
	t.Helper()
	if err := s.Do(args...); err != nil {
		t.Fatal(args, err)
	}
}

// await repeats a command until its reply contains want.
func await(t *testing.T, s *redis.Server, want string, args ...any) {
	t.Helper()
	for until := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		reply, err := s.Ask(args...)
		if err == nil && strings.Contains(fmt.Sprint(reply), want) {
			return
		}
		if time.Now().After(until) {
			t.Fatalf("%v: no %q in %v, %v", args, want, reply, err)
		}
	}
}

func portOf(s *redis.Server) string {
	_, port, _ := net.SplitHostPort(s.Addr)
	return port
}

func hang(t *testing.T, s *redis.Server) {
	t.Helper()
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
}

// segments returns values for all masters of a cluster, and their keys.
func segments(version uint64) (values []persist.Value, keys []string) {
	for i := range 64 {
		keys = append(keys, fmt.Sprint("rating_", i))
		values = append(values, value(keys[i], version, "x"))
	}
	return values, keys
}

// connectCallers returns a function that calls Put, Look and List. Each of them uses its own Store,
// so each is the first call of its Store after the failover, and has to find the new master itself.
func connectCallers(t *testing.T, url string, cluster bool) (call func()) {
	t.Helper()
	values, keys := segments(1)
	writer, looker, lister := openRedis(t, url, cluster), openRedis(t, url, cluster), openRedis(t, url, cluster)
	for _, r := range []*Store{writer, looker, lister} {
		stores.Put(t, r, values...)
	}
	return func() {
		t.Helper()
		values, _ := segments(2)
		var reads sync.WaitGroup
		defer reads.Wait()
		reads.Go(func() {
			if found, err := looker.Look(t.Context(), keys); err != nil || len(found) != len(keys) {
				t.Errorf("Look found %d keys: %v", len(found), err)
			}
		})
		reads.Go(func() {
			if found, err := lister.List(t.Context(), "rating_"); err != nil || len(found) != len(keys) {
				t.Errorf("List found %d keys: %v", len(found), err)
			}
		})
		stores.Put(t, writer, values...)
	}
}

func addClusterReplica(t *testing.T, c *redis.Cluster, master *redis.Server) *redis.Server {
	t.Helper()
	bus, err := program.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	replica := startRedis(t, redis.Options{Args: []string{"--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(bus)}})
	for _, s := range c.Servers {
		do(t, s, "CLUSTER", "MEET", "127.0.0.1", portOf(replica), bus)
	}
	id, err := master.Ask("CLUSTER", "MYID")
	if err != nil {
		t.Fatal(err)
	}
	await(t, replica, "OK", "CLUSTER", "REPLICATE", id)
	await(t, replica, "master_link_status:up", "INFO", "replication")
	await(t, replica, "cluster_state:ok", "CLUSTER", "INFO")
	return replica
}

func TestFirstCallAfterClusterFailoverSucceeds(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*testing.T, *redis.Server){
		"master crashes": func(_ *testing.T, s *redis.Server) { s.Kill() },
		"master hangs":   hang,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := redis.StartCluster(t, 3, redis.Options{Args: syncAtOnce})
			master := c.Servers[0] // the only server in the URL
			replica := addClusterReplica(t, c, master)
			call := connectCallers(t, c.URL()+"?"+impatient, true)
			fail(t, master)
			do(t, replica, "CLUSTER", "FAILOVER", "TAKEOVER")
			for _, s := range c.Servers[1:] {
				await(t, s, "[0 5460 [127.0.0.1 "+portOf(replica), "CLUSTER", "SLOTS")
				await(t, s, "cluster_state:ok", "CLUSTER", "INFO")
			}
			call()
		})
	}
}

// A node that starts during an outage loads a slot map in which a master has failed.
func TestStoreOpenedDuringClusterOutageFindsTheNewMaster(t *testing.T) {
	t.Parallel()
	c := redis.StartCluster(t, 3, redis.Options{Args: syncAtOnce})
	replica := addClusterReplica(t, c, c.Servers[0])
	do(t, replica, "CONFIG", "SET", "cluster-replica-no-failover", "yes")
	c.Servers[0].Kill()
	await(t, c.Servers[1], "master,fail ", "CLUSTER", "NODES")
	r := openRedis(t, c.Servers[1].URL(), true)
	values, keys := segments(1)
	if err := r.Put(t.Context(), values); err == nil {
		t.Fatal("Put succeeded without a master")
	}

	do(t, replica, "CLUSTER", "FAILOVER", "TAKEOVER")
	for _, s := range []*redis.Server{replica, c.Servers[1], c.Servers[2]} {
		await(t, s, "[0 5460 [127.0.0.1 "+portOf(replica), "CLUSTER", "SLOTS")
		await(t, s, "cluster_state:ok", "CLUSTER", "INFO")
	}
	stores.Put(t, r, values...)
	if held := stores.Holds(t, r, "rating_"); len(held) != len(keys) {
		t.Errorf("holds %d values, want %d", len(held), len(keys))
	}
}

func TestClusterThatAnnouncesNoHostsStoresValues(t *testing.T) {
	t.Parallel()
	c := redis.StartCluster(t, 3, redis.Options{Args: []string{"--cluster-preferred-endpoint-type", "unknown-endpoint"}})
	values, _ := segments(1)
	stores.Put(t, openRedis(t, c.URL(), true), values...)
	if held := stores.Holds(t, openRedis(t, c.URL(), true), "rating_"); len(held) != len(values) {
		t.Errorf("holds %d values, want %d", len(held), len(values))
	}
}

func TestFirstCallAfterSentinelFailoverSucceeds(t *testing.T) {
	t.Parallel()
	// The URL names one sentinel, which often shares a machine with the master. The other one
	// promotes the replica.
	for name, fail := range map[string]func(t *testing.T, master, sentinel *redis.Server){
		"machine crashes": func(_ *testing.T, master, sentinel *redis.Server) { master.Kill(); sentinel.Kill() },
		"machine hangs":   func(t *testing.T, master, sentinel *redis.Server) { hang(t, master); hang(t, sentinel) },
		"master stays up": func(_ *testing.T, _, sentinel *redis.Server) { sentinel.Kill() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			master := startRedis(t, redis.Options{Password: password, Args: syncAtOnce})
			replica := startRedis(t, redis.Options{Password: password, Args: []string{"--masterauth", password, "--replicaof", "127.0.0.1", portOf(master)}})
			await(t, replica, "master_link_status:up", "INFO", "replication")
			first, second := redis.StartSentinel(t, master), redis.StartSentinel(t, master)
			await(t, first.Server, portOf(second.Server), "SENTINEL", "SENTINELS", "openclaw")
			call := connectCallers(t, first.URL()+"&"+impatient, false)
			fail(t, master, first.Server)
			await(t, second.Server, "OK", "SENTINEL", "FAILOVER", "openclaw")
			await(t, second.Server, portOf(replica), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "openclaw")
			call()
			if version, err := replica.Ask("HGET", "rating_0", "v"); version != formatVersion(2) {
				t.Errorf("the new master has version %v: %v", version, err)
			}
		})
	}
}

func TestMasterIsUsedWhileSentinelsAreDown(t *testing.T) {
	sentinel := redis.StartSentinel(t, startRedis(t, redis.Options{}))
	call := connectCallers(t, sentinel.URL(), false)
	sentinel.Kill()
	call()
}
