package redis

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/redis"
	"github.com/openclaw/edge/testnet/stores"
)

func TestAdvisedACLRulesAreSufficient(t *testing.T) {
	single := startRedis(t, redis.Options{})
	cluster := redis.StartCluster(t, 3, redis.Options{})
	_, rules, _ := strings.Cut(rights, ": ")
	grant := []any{"ACL", "SETUSER", "edge", "on", ">" + password}
	for rule := range strings.FieldsSeq(rules) {
		grant = append(grant, rule)
	}
	for _, s := range append([]*redis.Server{single}, cluster.Servers...) {
		if err := s.Do(grant...); err != nil {
			t.Fatal(err)
		}
	}
	const user = "redis://edge:" + password + "@"
	for name, r := range map[string]*Store{
		"database 2": openRedis(t, user+single.Addr+"/2", false),
		"cluster":    openRedis(t, user+cluster.Servers[0].Addr, true),
	} {
		t.Run(name, func(t *testing.T) {
			stores.Put(t, r, value("rating_a", 1, "x"), value("rating_b", 1, "y"))
			if err := r.Delete(t.Context(), []persist.Entry{{Key: "rating_a", Version: 1}}); err != nil {
				t.Fatal(err)
			}
			if held := stores.Holds(t, r, "rating_"); len(held) != 1 {
				t.Errorf("holds %v, want only rating_b", held)
			}
		})
	}
	for _, s := range cluster.Servers {
		if denied, err := s.Ask("ACL", "LOG"); err != nil || len(denied.([]any)) > 0 {
			t.Errorf("the server has denied %v: %v", denied, err)
		}
	}
}
