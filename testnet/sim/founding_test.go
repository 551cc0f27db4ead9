package sim_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
)

// Two of three voters lose their disks, so the cluster starts a new Raft log. In each run, one node
// loses power at a different moment of that process.
func TestAFoundingSurvivesAPowerFailure(t *testing.T) {
	for i := range 12 {
		playStrict(t, 1, 3, strictYAML, func(c *strictCluster) {
			all := c.roles()
			c.Net.Default(delay(40 * time.Millisecond))
			c.mustRedeem(all[0], "ann")
			for _, m := range all[1:] {
				c.kill(m)
				c.wipe(m)
				c.start(m)
			}
			sealed := func() bool {
				files, _ := os.ReadDir(filepath.Join(all[1].Dir(), "log"))
				return len(files) > 0
			}
			for deadline := c.Now() + time.Minute; !sealed(); c.sleep(10 * time.Millisecond) {
				if c.Now() > deadline {
					c.t.Fatal("nobody founds a log")
				}
			}
			c.sleep(time.Duration(i/2) * 100 * time.Millisecond)
			victim := all[i%2]
			c.cutPower(victim)
			c.keepTrying(all[2], "bob", 4*time.Second)
			c.start(victim)
			c.recover()
			for _, m := range all {
				c.keepTrying(m, "ann", time.Millisecond)
				c.keepTrying(m, "bob", time.Millisecond)
			}
		})
	}
}

func TestASingleNodeFoundsALogForItsFirstStrictLimit(t *testing.T) {
	playStrict(t, 1, 0, strictYAML, func(c *strictCluster) {
		m, strict := c.Add("r"), c.Limits()
		c.retune = func(cfg *config.Config) { cfg.Limits = append(cfg.Limits[:0:0], limit("plain", 1, "1")) }
		c.startWith(m)
		c.sleep(10 * time.Second)
		if _, err := os.Stat(filepath.Join(m.Dir(), "log")); err == nil {
			c.t.Error("a node without strict limits has a log")
		}
		decidesAtOnce := func(key string) {
			began := c.Now()
			c.mustRedeem(m, key)
			if c.Now() > began {
				c.t.Errorf("%s, the take waited for a timer", key)
			}
		}
		must(c.t, c.Reload(m, strict))
		decidesAtOnce("after the reload")
		c.stop(m)
		c.startWith(m)
		c.awaitReady(m)
		decidesAtOnce("after a restart")
	})
}
