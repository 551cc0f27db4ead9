package redis

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/redis"
)

func TestSentinelURLAuthenticatesWhereItIsRequired(t *testing.T) {
	const other = "other-" + password
	master := startRedis(t, redis.Options{})
	sentinel := redis.StartSentinel(t, master)
	// require makes a server accept only "user:password", or everybody if that is empty. Open
	// connections stay authenticated.
	require := func(t *testing.T, s *redis.Server, credentials string) {
		do(t, s, "ACL", "DELUSER", "edge", "watcher")
		do(t, s, "ACL", "SETUSER", "default", "on", "nopass")
		switch user, secret, _ := strings.Cut(credentials, ":"); {
		case user != "":
			do(t, s, "ACL", "SETUSER", user, "on", ">"+secret, "~*", "&*", "+@all")
			do(t, s, "ACL", "SETUSER", "default", "off")
		case secret != "":
			do(t, s, "ACL", "SETUSER", "default", ">"+secret)
		}
	}
	for name, c := range map[string]struct {
		sentinel, master string // the credentials that each server requires
		userinfo, query  string
		advice           string // expected advice in the error; empty if the call must succeed
	}{
		"password of the master":    {"", ":" + password, ":" + password + "@", "", ""},
		"password of both":          {":" + password, ":" + password, ":" + password + "@", "", ""},
		"password of the sentinel":  {":" + password, "", ":" + password + "@", "", ""},
		"user of the master":        {"", "edge:" + password, "edge:" + password + "@", "", ""},
		"user of both":              {"edge:" + password, "edge:" + password, "edge:" + password + "@", "", ""},
		"user of the sentinel":      {"watcher:" + password, "", "watcher:" + password + "@", "", ""},
		"user as a parameter":       {"", "edge:" + password, "", "&username=edge&password=" + password, ""},
		"two passwords":             {":" + other, ":" + password, ":" + other + "@", "&password=" + password, ""},
		"two users":                 {"watcher:" + other, "edge:" + password, "watcher:" + other + "@", "&username=edge&password=" + password, ""},
		"two users, one password":   {":" + password, "edge:" + password, ":" + password + "@", "&username=edge", ""},
		"no password":               {"", ":" + password, "", "", "PASSWORD@host"},
		"master has another":        {":" + other, ":" + password, ":" + other + "@", "", "&password="},
		"sentinel has another":      {":" + other, ":" + password, ":" + password + "@", "", "&password="},
		"sentinel gets no password": {":" + other, ":" + password, "", "&password=" + password, "before the @"},
	} {
		t.Run(name, func(t *testing.T) {
			do(t, master, "SELECT", 2)
			do(t, master, "FLUSHALL")
			require(t, sentinel.Server, c.sentinel)
			require(t, master, c.master)
			r := openRedis(t, "redis://"+c.userinfo+sentinel.Addr+"/2?master_name=openclaw"+c.query, false)
			err := r.Put(t.Context(), []persist.Value{value("k", 1, "x")})
			if c.advice != "" {
				expect(t, err, persist.Denied, c.advice)
			} else if n, _ := master.Ask("EXISTS", "k"); err != nil || n != int64(1) {
				t.Errorf("%v keys in database 2: %v", n, err)
			}
		})
	}
}
