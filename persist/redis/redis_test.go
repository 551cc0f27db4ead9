package redis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"go.uber.org/goleak"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/internal/cause"
	"github.com/openclaw/edge/testnet/leak"
	"github.com/openclaw/edge/testnet/redis"
	"github.com/openclaw/edge/testnet/stores"
	"github.com/openclaw/edge/testnet/tier"
)

const password = "hunter2-not-in-any-log"

func startRedis(t *testing.T, o redis.Options) *redis.Server {
	t.Helper()
	tier.Integration(t)
	return redis.Start(t, o)
}

// openRedis opens a store with long timeouts, because the machine may be busy, unless the URL sets its own.
func openRedis(t *testing.T, url string, cluster bool) *Store {
	t.Helper()
	if !strings.Contains(url, "read_timeout=") {
		separator := "?"
		if strings.Contains(url, "?") {
			separator = "&"
		}
		url += separator + "read_timeout=10s&dial_timeout=2s"
	}
	r, err := New(Config{URL: url, Cluster: cluster})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	return r
}

func value(key string, version uint64, data string) persist.Value {
	return persist.Value{Key: key, Version: version, Data: []byte(data)}
}

func TestRedisKeepsTheLaws(t *testing.T) {
	for name, url := range map[string]func(t *testing.T) string{
		"with a password": func(t *testing.T) string { return startRedis(t, redis.Options{Password: password}).URL() },
		"over TLS":        func(t *testing.T) string { return startRedis(t, redis.Options{TLS: true}).URL() + "?skip_verify=true" },
		"by a socket": func(t *testing.T) string {
			dir, err := os.MkdirTemp("", "redis") // on macOS, the path of t.TempDir is too long for a socket
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { os.RemoveAll(dir) })
			path := dir + "/redis.sock"
			startRedis(t, redis.Options{Password: password, Args: []string{"--unixsocket", path}})
			return "unix://:" + password + "@" + path
		},
	} {
		t.Run(name, func(t *testing.T) { stores.Laws(t, openRedis(t, url(t), false)) })
	}
}

func TestRedisKeepsTheLawsBehindASentinel(t *testing.T) {
	sentinel := redis.StartSentinel(t, startRedis(t, redis.Options{Password: password}))
	stores.Laws(t, openRedis(t, sentinel.URL(), false))
	one := []persist.Value{value("k", 1, "x")}
	r := openRedis(t, strings.Replace(sentinel.URL(), "openclaw", "other", 1), false)
	expect(t, r.Put(t.Context(), one), persist.Misconfigured, "master_name")
	sentinel.Kill()
	expect(t, openRedis(t, sentinel.URL(), false).Put(t.Context(), one), persist.Failed, "sentinel")
}

func TestRedisKeepsTheLawsInACluster(t *testing.T) {
	tier.Integration(t)
	c := redis.StartCluster(t, 3, redis.Options{})
	r := openRedis(t, c.URL(), true)
	stores.Laws(t, r)
	t.Run("3,000 keys", func(t *testing.T) { // each master has only some of the keys, and SCAN needs several pages
		var values []persist.Value
		for i := range 3000 {
			values = append(values, value(fmt.Sprintf("many:%04d", i), uint64(i+1), strings.Repeat("x", i%50)), value(fmt.Sprint("other:", i), 1, ""))
		}
		stores.Put(t, r, values...)
		if n := len(stores.Holds(t, r, "many:")); n != 3000 {
			t.Errorf("%d of 3000", n)
		}
	})
	t.Run("asked as a single server", func(t *testing.T) {
		var values []persist.Value
		for i := range 20 {
			values = append(values, value(fmt.Sprint("k", i), 1, "x"))
		}
		var partial *persist.Partial
		if err := openRedis(t, c.URL(), false).Put(t.Context(), values); !errors.As(err, &partial) {
			t.Fatal(err)
		}
		for _, e := range partial.Keys {
			expect(t, e, persist.Misconfigured, "cluster: true")
		}
	})
	t.Run("one of three is dead", func(t *testing.T) { oneDead(t, c) })
}

// oneDead checks that with one master down, the other masters' keys are stored, and the error lists only the dead master's keys.
func oneDead(t *testing.T, c *redis.Cluster) {
	r := openRedis(t, c.URL(), true)
	for _, s := range c.Servers { // let the remaining masters keep serving their own slots
		if err := s.Do("CONFIG", "SET", "cluster-require-full-coverage", "no"); err != nil {
			t.Fatal(err)
		}
	}
	var values []persist.Value
	for i := range 60 {
		values = append(values, value(fmt.Sprintf("dead:%d", i), 1, "before"))
	}
	if err := r.Put(t.Context(), values); err != nil {
		t.Fatal(err)
	}
	c.Servers[2].Kill()
	for i := range values {
		values[i].Version, values[i].Data = 2, []byte("after")
	}
	err := r.Put(t.Context(), values)
	var partial *persist.Partial
	if !errors.As(err, &partial) || len(partial.Keys) < 5 || len(partial.Keys) > 40 {
		t.Fatalf("%v", err)
	}
	found, err := r.List(t.Context(), "dead:")
	if err == nil {
		t.Error("a part that is missing is not told")
	}
	if len(found) != len(values)-len(partial.Keys) {
		t.Errorf("%d listed, %d of %d are on servers that live", len(found), len(values)-len(partial.Keys), len(values))
	}
	for _, e := range found {
		if partial.Keys[e.Key] != nil || e.Version != 2 {
			t.Errorf("%+v was named as not stored", e)
		}
	}
}

// A write that was sent to a hung server may still be applied when the server resumes.
func TestAPutWithoutAnAnswerIsUnknown(t *testing.T) {
	s := startRedis(t, redis.Options{})
	r := openRedis(t, s.URL(), false)
	stores.Put(t, r, value("k", 1, "x")) // open a connection first
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	defer s.Cont()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	expect(t, r.Put(ctx, []persist.Value{value("k", 2, "abandoned")}), persist.Unknown, "")
}

func TestAKilledServerComesBackEmptyAndIsUsedAgain(t *testing.T) {
	s := startRedis(t, redis.Options{})
	r := openRedis(t, s.URL(), false)
	stores.Put(t, r, value("k", 5, "x"))
	s.Kill()
	for range 5 {
		expect(t, r.Put(t.Context(), []persist.Value{value("k", 6, "x")}), persist.Failed, "check that Redis is running")
		_, err := r.List(t.Context(), "")
		expect(t, err, persist.Failed, "check that Redis is running")
	}
	if err := s.Restart(false); err != nil {
		t.Fatal(err)
	}
	if got := stores.Holds(t, r, ""); got["k"].Version != 5 {
		t.Fatalf("%v", got)
	}
	if err := s.Restart(true); err != nil {
		t.Fatal(err)
	}
	// One call may fail because the old connection was closed.
	if err := r.Put(t.Context(), []persist.Value{value("k", 1, "x")}); err != nil && persist.KindOf(err) != persist.Unknown {
		t.Fatal(err)
	}
	stores.Put(t, r, value("k", 1, "x"))
}

func TestAFullServerRefusesWhatDoesNotFitAndSaysSo(t *testing.T) {
	s := startRedis(t, redis.Options{MaxMemory: "6mb"})
	r := openRedis(t, s.URL(), false)
	var values []persist.Value
	for i := range 10 {
		values = append(values, value(fmt.Sprint("k", i), 1, strings.Repeat("x", 1<<20)))
	}
	err := r.Put(t.Context(), values)
	var partial *persist.Partial
	if !errors.As(err, &partial) || len(partial.Keys) < 5 || len(partial.Keys) == len(values) {
		t.Fatalf("%.300v", err)
	}
	for key, e := range partial.Keys {
		if e.Kind != persist.Failed || !strings.Contains(e.Error(), "maxmemory") {
			t.Errorf("%s: %v", key, e)
		}
	}
	found, err := r.List(t.Context(), "k")
	if err != nil || len(found) != len(values)-len(partial.Keys) {
		t.Errorf("%d stored, %d of %d were acknowledged, %v", len(found), len(values)-len(partial.Keys), len(values), err)
	}
	expect(t, r.Put(t.Context(), values[9:]), persist.Failed, "maxmemory")
	if err := r.Delete(t.Context(), found); err != nil {
		t.Errorf("a full server must allow deleting: %v", err)
	}
}

// onlyNotes is a hook that records each pipeline and answers it without contacting a server.
type onlyNotes struct{ pipelines []string }

func (o *onlyNotes) DialHook(next goredis.DialHook) goredis.DialHook          { return next }
func (o *onlyNotes) ProcessHook(next goredis.ProcessHook) goredis.ProcessHook { return next }
func (o *onlyNotes) ProcessPipelineHook(goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []goredis.Cmder) error {
		deadline, _ := ctx.Deadline()
		o.pipelines = append(o.pipelines, fmt.Sprint(len(cmds), " in ", time.Until(deadline)))
		for _, cmd := range cmds {
			cmd.(*goredis.Cmd).SetVal([]any{nil, nil})
		}
		return nil
	}
}

// A large snapshot is sent in several pipelines, each with a timeout that matches its size.
func TestASlowLineHasTimeForALargeSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, err := New(Config{URL: "redis://127.0.0.1:1"})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		var notes onlyNotes
		r.client.AddHook(&notes)
		var small []persist.Value
		for i := range 501 {
			small = append(small, persist.Value{Key: fmt.Sprint(i)})
		}
		large := persist.Value{Data: make([]byte, 1<<20)}
		stores.Put(t, r, large, large, large)
		stores.Put(t, r, small...)
		if err := r.Get(t.Context(), []persist.Entry{{Key: "its size is not known"}}, nil); err != nil {
			t.Fatal(err)
		}
		if want := []string{"2 in 10s", "1 in 9s", "500 in 8s", "1 in 8s", "1 in 9s"}; !slices.Equal(notes.pipelines, want) {
			t.Errorf("%q, want %q", notes.pipelines, want)
		}
	})
}

func TestTooLargeAValueIsRejectedAloneAndForEver(t *testing.T) {
	s := startRedis(t, redis.Options{})
	r := openRedis(t, s.URL(), false)
	err := r.Put(t.Context(), []persist.Value{
		{Key: "huge", Version: 1, Data: make([]byte, 4<<20+1)}, {Key: "largest", Version: 1, Data: make([]byte, 4<<20)}, value("small", 1, "x"),
	})
	var partial *persist.Partial
	if !errors.As(err, &partial) || len(partial.Keys) != 1 || partial.Keys["huge"].Kind != persist.Rejected {
		t.Fatalf("%v", err)
	}
	n := 0
	err = r.Get(t.Context(), []persist.Entry{{Key: "largest"}, {Key: "small"}, {Key: "huge"}}, func(v persist.Value) error { n += len(v.Data); return nil })
	if err != nil || n != 4<<20+1 {
		t.Errorf("%d bytes, %v", n, err)
	}
}

func TestKeysOfOthersDoNoHarm(t *testing.T) {
	s := startRedis(t, redis.Options{})
	r := openRedis(t, s.URL(), false)
	for _, cmd := range [][]any{{"SET", "p:string", "x"}, {"HSET", "p:hash", "a", "b"}, {"HSET", "p:bad", "v", "12", "d", "x"}, {"RPUSH", "p:list", "x"}} {
		if err := s.Do(cmd...); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Put(t.Context(), []persist.Value{value("p:ours", 1, "x")}); err != nil {
		t.Fatal(err)
	}
	if got, err := r.List(t.Context(), "p:"); err != nil || len(got) != 1 || got[0].Key != "p:ours" {
		t.Errorf("%v, %v", got, err)
	}
	err := r.Put(t.Context(), []persist.Value{value("p:list", 1, "x"), value("p:ours", 2, "y")})
	var partial *persist.Partial
	if !errors.As(err, &partial) || len(partial.Keys) != 1 || partial.Keys["p:list"].Kind != persist.Misconfigured {
		t.Errorf("%v", err)
	}
}

// Every configuration mistake causes an error with the right kind and advice, and without the password.
func TestEveryMistakeIsToldWithAdviceAndWithoutThePassword(t *testing.T) {
	plain := startRedis(t, redis.Options{})
	locked := startRedis(t, redis.Options{Password: password})
	encrypted := startRedis(t, redis.Options{TLS: true, Password: password})
	replica := startRedis(t, redis.Options{})
	host, port, _ := strings.Cut(plain.Addr, ":")
	if err := replica.Do("REPLICAOF", host, port); err != nil {
		t.Fatal(err)
	}
	if err := plain.Do("ACL", "SETUSER", "reader", "on", ">"+password, "~*", "+@read"); err != nil {
		t.Fatal(err)
	}
	if err := plain.Do("ACL", "SETUSER", "caller", "on", ">"+password, "~*", "+eval", "+evalsha", "+ping"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what, url string
		cluster   bool
		kind      persist.Kind
		advice    string
	}{
		{"no password", "redis://" + locked.Addr, false, persist.Denied, "PASSWORD@host"},
		{"wrong password", "redis://:wrong-" + password + "@" + locked.Addr, false, persist.Denied, "check the user and password"},
		{"wrong user", "redis://someone:" + password + "@" + locked.Addr, false, persist.Denied, "check the user and password"},
		{"a user who may only read", "redis://reader:" + password + "@" + plain.Addr, false, persist.Denied, "EVAL"},
		{"a user who may run scripts, and nothing in them", "redis://caller:" + password + "@" + plain.Addr, false, persist.Denied, "HSET"},
		{"plain text to TLS", "redis://:" + password + "@" + encrypted.Addr, false, persist.Unknown, "requires TLS, use rediss://"},
		{"TLS to plain text", "rediss://:" + password + "@" + plain.Addr + "?dial_timeout=1s&read_timeout=1s", false, persist.Unknown, "does not use TLS on this port, use redis://"},
		{"an authority unknown here", encrypted.URL() + "?dial_timeout=1m&read_timeout=1m", false, persist.Misconfigured, "SSL_CERT_FILE"},
		{"nobody there", "redis://:" + password + "@127.0.0.1:1", false, persist.Failed, "check that Redis is running"},
		{"no such name", "redis://:" + password + "@redis.invalid", false, persist.Failed, "the address in the Redis URL"},
		{"no such database", "redis://" + plain.Addr + "/99", false, persist.Misconfigured, "/N at the end"},
		{"a single server as cluster", "redis://" + plain.Addr, true, persist.Misconfigured, "cluster: false"},
		{"a replica", replica.URL(), false, persist.Failed, "replica"},
	} {
		t.Run(c.what, func(t *testing.T) {
			expect(t, openRedis(t, c.url, c.cluster).Put(t.Context(), []persist.Value{value("k", 1, "x")}), c.kind, c.advice)
		})
	}
}

// The error for an invalid URL does not quote the URL, which may contain a password.
func TestABadURLIsRefusedWithoutRepeatingIt(t *testing.T) {
	for _, url := range []string{
		"", "host:6379", "http://:" + password + "@host", "redis://:" + password + "/x@host:6379", "redis://:" + password + "%zz@host",
		"redis://:12/" + password + "@host:6379", "redis://:a?" + password + "@host:6379", "redis://:" + password + "@host:port",
		"redis://:" + password + "@host/one", "redis://host?pool_size=9&" + password + "=1", "redis://host/1/2" + password, "unix://",
		"redis://host?dial_timeout=" + password,
	} {
		for _, cluster := range []bool{false, true} {
			r, err := New(Config{URL: url, Cluster: cluster})
			if err == nil {
				t.Errorf("%s is accepted as %v", url, r)
				continue
			}
			expect(t, err, persist.Misconfigured, "")
		}
	}
	for _, c := range []Config{
		{URL: "redis://h?master_name=m", Cluster: true}, {URL: "unix:///s", Cluster: true}, {URL: "redis://h/1", Cluster: true},
	} {
		_, err := New(c)
		expect(t, err, persist.Misconfigured, "")
	}
	r := openRedis(t, "rediss://user:"+password+"@host/3", false)
	expect(t, r.fail("put", errors.New("AUTH user "+password+" is wrong")), persist.Unknown, "")
	if text := fmt.Sprintf("%v %s", r, r); text != "host:6379 (TLS) host:6379 (TLS)" {
		t.Error(text)
	}
}

func TestNothingRunsAfterClose(t *testing.T) {
	s := startRedis(t, redis.Options{})
	ignore := goleak.IgnoreCurrent()
	r, err := New(Config{URL: s.URL()})
	if err != nil {
		t.Fatal(err)
	}
	leak.None(t, ignore) // no goroutine is started before the first call
	if err := r.Put(t.Context(), []persist.Value{value("k", 1, "x")}); err != nil {
		t.Fatal(err)
	}
	s.Kill()
	for range 30 {
		r.Put(t.Context(), []persist.Value{value("k", 1, "x")})
	}
	if err := errors.Join(r.Close(), r.Close()); err != nil {
		t.Error(err)
	}
	leak.None(t, ignore)
	expect(t, r.Put(t.Context(), []persist.Value{value("k", 1, "x")}), persist.Failed, "closed")
}

// expect checks kind, advice, and that nothing secret is in an error however it is printed.
func expect(t *testing.T, err error, kind persist.Kind, advice string) {
	t.Helper()
	text := fmt.Sprintf("%v %+v %#v", err, err, err)
	var e *persist.Error
	switch {
	case !errors.As(err, &e):
		t.Errorf("%v (%T) is no *Error", err, err)
	case e.Kind != kind:
		t.Errorf("%v: %v, want %v", err, e.Kind, kind)
	case e.Store != "redis" || e.Op == "":
		t.Errorf("%q %q", e.Store, e.Op)
	case !strings.Contains(err.Error(), advice):
		t.Errorf("%v: does not say %q", err, advice)
	}
	if strings.Contains(text, password) {
		t.Errorf("the password is in %s", text)
	}
}

func TestAGetHasMoreTimeAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := openRedis(t, "redis://127.0.0.1:1?read_timeout=1s", false)
		var notes onlyNotes
		r.client.AddHook(&notes)
		keys := []persist.Entry{{Key: "a", Size: 1 << 20}, {Key: "b", Size: 1 << 20}}
		late, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		if r.Get(late, keys, nil) == nil {
			t.Fatal("a Get succeeded after its deadline")
		}
		if err := errors.Join(r.Get(t.Context(), keys, nil), r.Get(t.Context(), keys, nil)); err != nil {
			t.Fatal(err)
		}
		if want := []string{"1 in 9s", "1 in 9s", "2 in 3s"}; !slices.Equal(notes.pipelines, want) {
			t.Errorf("%q, want %q", notes.pipelines, want)
		}
	})
}

type loadingReply struct{ error }

func (loadingReply) RedisError() {}

// The password occurs in the address, so that redacting it could lose the cause.
func TestLoadingIsReportedAsItsOwnCause(t *testing.T) {
	r := openRedis(t, "redis://:127@127.0.0.1:1", false)
	if err := r.fail("list", loadingReply{errors.New("LOADING Redis is loading the dataset in memory")}); !errors.Is(err, cause.ErrLoading) {
		t.Error(err)
	}
}
