package limits

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// windowUsage charges limits with short windows, and knows what each must show.
type windowUsage struct {
	nodes   []*harness.Operator
	lengths map[string]time.Duration // by limit
	takes   []time.Time
}

func newWindowUsage(t *testing.T, net *memnet.Network, count int) (*windowUsage, []*harness.Machine) {
	u, yaml := &windowUsage{lengths: map[string]time.Duration{}}, "limits:"
	for kind, setting := range []string{"on_partition: quorum", "on_partition: share", "on_partition: open", "strict: true"} {
		for _, length := range []time.Duration{time.Second, 5 * time.Second, 30 * time.Second} {
			name := fmt.Sprint("kind", kind, "-", length)
			u.lengths[name] = length
			yaml += fmt.Sprintf("\n- {name: %s, key: org, capacity: 100, window: %v, %s}", name, length, setting)
		}
	}
	var machines []*harness.Machine
	u.nodes, machines = harness.Operators(t, net, count, yaml)
	return u, machines
}

// take takes a token of each limit through a node, and waits until the others know of it.
func (u *windowUsage) take(o *harness.Operator) {
	if time.Since(time.Now().Truncate(time.Second)) > 500*time.Millisecond {
		sleepUntil(time.Second, 60*time.Millisecond)
	}
	for name := range u.lengths {
		o.MustTake(name, "acme", 1)
	}
	u.takes = append(u.takes, time.Now())
	time.Sleep(400 * time.Millisecond)
}

func (u *windowUsage) check(when string) {
	for name, length := range u.lengths {
		want := 100.0
		for _, at := range u.takes {
			if !at.Before(time.Now().Truncate(length)) {
				want--
			}
		}
		for _, o := range u.nodes {
			o.ExpectLevel(fmt.Sprint(name, " ", when, " at ", time.Now().Format("04:05.000")), name, "acme", want, 0)
		}
	}
}

func TestShortWindowsAreExactAcrossRestarts(t *testing.T) {
	tier.Full(t)
	seeds.SkipSlow(t)
	downtimes := []time.Duration{300 * time.Millisecond, 3 * time.Second, 12 * time.Second, 2 * time.Minute}
	seeds := uint64(2)
	if os.Getenv("OPENCLAW_LONG") != "" {
		seeds = 20
	}
	for _, count := range []int{1, 3} {
		for _, how := range []string{"stop", "kill", "lose the clock file", "kill one"} {
			if count == 1 && how == "kill one" || count > 1 && testing.Short() {
				continue
			}
			for seed := range seeds {
				t.Run(fmt.Sprint(count, "/", how, "/", seed), func(t *testing.T) {
					harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
						random := rand.New(rand.NewPCG(seed, 1))
						time.Sleep(time.Duration(seed) * 4321 * time.Millisecond) // vary the phase of the refill clock
						u, machines := newWindowUsage(t, net, count)
						defer time.Sleep(time.Minute) // a node that has just started may still be waiting for a ping
						defer harness.StopAll(machines...)
						time.Sleep(15 * time.Second)
						for _, most := range downtimes {
							u.take(u.nodes[0])
							time.Sleep(time.Duration(random.IntN(600)) * time.Millisecond) // a window may end during the stop
							restartAfter(t, how, time.Duration(random.Int64N(int64(most))), machines)
							u.check("after the start")
							u.takeAndCheck(t)
							if t.Failed() {
								t.Logf("the downtime was up to %v", most)
								return
							}
						}
					})
				})
			}
		}
	}
}

// takeAndCheck makes 20 takes on alternating nodes, at growing intervals, and checks the usage
// after each. It stops once the test has failed.
func (u *windowUsage) takeAndCheck(t *testing.T) {
	for i := 0; i < 20 && !t.Failed(); i++ {
		u.take(u.nodes[(i+2)%len(u.nodes)])
		u.check("later")
		time.Sleep(time.Duration(i) * 100 * time.Millisecond)
	}
}

func restartAfter(t *testing.T, how string, downtime time.Duration, machines []*harness.Machine) {
	switch how {
	case "kill one":
		machines, downtime = machines[2:], downtime%(300*time.Millisecond) // a longer absence is a partition
		harness.Kill(machines...)
	case "kill":
		for _, m := range machines {
			harness.NewOperator(m).OK("POST /-/snapshot")
		}
		harness.Kill(machines...)
	default:
		harness.StopAll(machines...)
	}
	if how == "lose the clock file" {
		for _, m := range machines {
			if err := os.Remove(m.Config.DataFile("clock")); err != nil {
				t.Fatal(err)
			}
		}
	}
	time.Sleep(downtime)
	harness.StartAll(machines...)
}
