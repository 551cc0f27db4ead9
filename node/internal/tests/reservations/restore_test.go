package reservations

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

func TestAnEstimateInABackupIsRefundedOnce(t *testing.T) {
	const limits = `limits:
  - {name: quota, key: org, capacity: 9000, window: lifetime, counts: tokens}
  - {name: strict, key: org, capacity: 9000, window: lifetime, counts: tokens, strict: true}
  - {name: slow, key: org, capacity: 9000, refill_rate: 1/d, counts: tokens}
groups: {chat: [quota, strict, slow]}`
	for _, age := range []time.Duration{0, 3 * time.Hour} {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			start := func(ahead time.Duration) *harness.Machine {
				m := harness.StartCluster(t, net, 1, func(c *config.Config) {
					*c = fixture.WithFile(t, *c, harness.AccountsFile(1, limits))
					c.WallAhead = ahead
				})[0]
				time.Sleep(5 * time.Second)
				return m
			}
			restore := func(m *harness.Machine, file string, used float64) {
				t.Helper()
				harness.NewOperator(m).Do("POST /-/restore?merge=true", file)
				time.Sleep(12 * time.Second)
				for _, name := range []string{"quota", "strict", "slow"} {
					m.ExpectLevel(name+" after "+age.String(), name, "ann", 9000-used, 1)
				}
			}
			source := start(0)
			o := harness.NewOperator(source)
			o.OK("POST /v1/take/chat/ann?tokens=3000")
			id := newID(o, "POST /v1/reserve/chat/ann?tokens=1500&ttl=10s")
			file := o.Do("GET /-/backup", "")
			o.OK("POST /v1/settle/" + id + "?tokens=20")
			harness.RestartAfter(age, source)
			restore(source, file, 3020)
			source.Stop()

			empty := start(age)
			restore(empty, file, 3000)
			restore(empty, file, 3000)
			harness.RestartAfter(time.Hour, empty)
			restore(empty, file, 3000)
			empty.Stop()
		})
	}
}

// A migration restores one backup before it moves the traffic, and another afterwards.
func TestALaterBackupReplacesAnEstimateByItsSettlement(t *testing.T) {
	for _, ages := range [][2]time.Duration{{0, 0}, {0, time.Hour}, {time.Hour, 0}} {
		t.Run(fmt.Sprint(ages), func(t *testing.T) {
			harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
				nodes, _ := harness.Operators(t, net, 1, exactLimits)
				o := nodes[0]
				o.OK("POST /v1/take/quota/ann?cost=3000")
				id := newID(o, "POST /v1/reserve/quota/ann?cost=1500&ttl=10s")
				files := []string{o.Do("GET /-/backup", "")}
				time.Sleep(time.Second)
				o.OK("POST /v1/settle/"+id+"?used=20", "POST /v1/reserve/quota/ann?cost=700&ttl=10s")
				files = append(files, o.Do("GET /-/backup", ""))
				o.Stop()
				_, target := harness.Operators(t, net, 1, exactLimits)
				for i, want := range []float64{3000, 3020} {
					harness.RestartAfter(ages[i], target...)
					o = harness.NewOperator(target[0])
					for range 2 {
						o.Do("POST /-/restore?merge=true", files[i])
						time.Sleep(15 * time.Second)
						o.WantUsage("org=ann", want, 0)
					}
				}
				o.Stop()
			})
		})
	}
}

func TestABackupUnderLoadHasARecordForEachEstimate(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		nodes, _ := harness.Operators(t, net, 1, exactLimits)
		o := nodes[0]
		for i := range 90_000 { // so that the backup takes a while to reach ann
			o.MustTake("quota", strconv.Itoa(i), 1)
		}
		o.OK("POST /v1/take/quota/ann?cost=3000")
		var done atomic.Bool
		var caller sync.WaitGroup
		caller.Go(func() {
			for i := 0; i < 20_000 && !done.Load(); i++ {
				out, _ := o.Reserve("quota", "ann", 1, time.Second)
				if i%2 == 0 {
					o.Settle(out.ID, 0)
				}
				runtime.Gosched()
			}
		})
		file := o.Do("GET /-/backup", "")
		done.Store(true)
		caller.Wait()
		o.Stop()
		nodes, _ = harness.Operators(t, net, 1, exactLimits)
		nodes[0].Do("POST /-/restore?merge=true", file)
		time.Sleep(15 * time.Second)
		nodes[0].WantUsage("org=ann", 3000, 0)
		nodes[0].Stop()
	})
}

// A reset clears what the cluster holds at that time, which includes a restored estimate only if
// the restore came first.
func TestAResetAffectsOnlyTheEstimatesThatWereRestoredBeforeIt(t *testing.T) {
	tier.Full(t)
	seeds.SkipSlow(t)
	const limits = "limits: [{name: quota, key: org, capacity: 100000, window: lifetime, counts: tokens, strict: %v}]"
	// The origin has used 3000, reserved 1500 and made a backup. The target has used 100. Each
	// reset is followed by a take of 2000.
	for steps, want := range map[string]float64{
		"reset restore":                                     5000,
		"reset restore settle":                              5020,
		"reset restore renew":                               5020,
		"reset restore settle restore":                      5020,
		"reset restore settle-there backup restore":         5020,
		"reset restore renew-there backup restore":          5020,
		"reset restore backup restore settle":               5020,
		"reset restore reset restore settle":                2000,
		"reset restore reset backup restore settle":         2000,
		"restore reset backup restore":                      2000,
		"restore reset renew-there backup restore":          2020,
		"restore reset settle-there backup restore restore": 2020,
		"restore settle reset backup restore":               2000,
	} {
		for _, strict := range []bool{false, true} {
			t.Run(fmt.Sprint(steps, " strict=", strict), func(t *testing.T) {
				harness.Story(t, 2, fmt.Sprintf(limits, strict), func(_ *memnet.Network, target []*harness.Operator) {
					others, _ := harness.Operators(t, memnet.New(2), 1, fmt.Sprintf(limits, strict))
					origin := others[0]
					defer origin.Stop()
					time.Sleep(5 * time.Second)
					target[0].OK("POST /v1/take/quota/ann?cost=100")
					origin.OK("POST /v1/take/quota/ann?cost=3000")
					id := newID(origin, "POST /v1/reserve/quota/ann?cost=1500&ttl=30s")
					file := origin.Do("GET /-/backup", "")
					for i, step := range strings.Fields(steps) {
						time.Sleep(2 * time.Second)
						action, isThere := strings.CutSuffix(step, "-there")
						o := target[i%2]
						if isThere {
							o = origin
						}
						switch action {
						case "reset":
							o.OK("POST /v1/reset/quota/ann", "POST /v1/take/quota/ann?cost=2000")
						case "backup":
							file = origin.Do("GET /-/backup", "")
						case "restore":
							o.Do("POST /-/restore?merge=true", file)
						case "settle":
							o.OK("POST /v1/settle/" + id + "?used=20")
						case "renew":
							o.OK("POST /v1/renew/" + id + "?used=20&ttl=15s")
						}
					}
					time.Sleep(time.Minute)
					for _, o := range target {
						o.WantUsage("org=ann", want, 0)
					}
				})
			})
		}
	}
}
