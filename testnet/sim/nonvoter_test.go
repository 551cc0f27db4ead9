package sim_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/sim"
)

const nonVoterYAML = rolloutYAML + `
  - {name: quota, key: user, capacity: 100, window: month}
  - {name: brief, key: user, capacity: 10, refill_rate: 10, ttl: 1s}
`

// fleet is a cluster of permanent nodes and of non-voters, whose names sort first.
type fleet struct {
	*strictCluster
	noVote   map[string]bool          // by name, as of the next start
	ahead    map[string]time.Duration // the offsets of the wall clocks, by name, as of the next start
	warnings lockedBuffer
}

type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.text.Reset()
	return b.text.String()
}

// playFleet starts the given number of voters, and runs a test.
func playFleet(t *testing.T, voters int, story func(f *fleet)) {
	t.Parallel()
	file, _, err := config.Parse("", []byte(nonVoterYAML))
	must(t, err)
	f := &fleet{noVote: map[string]bool{}, ahead: map[string]time.Duration{}}
	tune := func(c *config.Config) error {
		c.Tick, c.NoVote, c.WallAhead = 50*time.Millisecond, f.noVote[c.Node], f.ahead[c.Node]
		if join, own := f.joins[c.Node]; own {
			c.Join = join
		}
		if !c.NoVote {
			c.Logger = slog.New(slog.NewTextHandler(&f.warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		}
		return nil
	}
	play(t, sim.Config{Limits: file.Limits, Tune: tune}, func(t *testing.T, c *sim.Cluster) {
		f.strictCluster = &strictCluster{Cluster: c, t: t, joins: map[string][]string{}, grants: map[strictBucket][]*grant{}}
		defer f.clients.Wait()
		for range voters {
			c.Add("r")
		}
		must(t, c.Found(time.Minute))
		f.recover()
		story(f)
		f.clients.Wait()
		f.check(file.Limits)
	})
}

func (f *fleet) startNonVoters(count int) (apps []*sim.Machine) {
	for range count {
		m := f.AddNamed(fmt.Sprintf("app%02d", len(f.Machines)), "r")
		f.noVote[m.Name] = true
		f.start(m)
		apps = append(apps, m)
	}
	return apps
}

// want checks how many members each machine lists, and which of them vote.
func (f *fleet) want(on []*sim.Machine, members int, voters ...*sim.Machine) {
	f.t.Helper()
	for _, m := range on {
		c := m.Node.Cluster()
		if got := votersOf(m); !c.Ready || len(c.Members) != members || !slices.Equal(got, machineNames(voters)) {
			f.t.Errorf("at %v, %s is %s with %d members and the voters %v, want %d and %v", f.Now(), m.Name, c.State, len(c.Members), got, members, machineNames(voters))
		}
		for _, o := range c.Members {
			if o.NeverVotes != f.noVote[o.Node] || o.NeverVotes && c.Coordinator == o.Node {
				f.t.Errorf("%s lists %+v, and the coordinator %s", m.Name, o, c.Coordinator)
			}
		}
	}
}

func (f *fleet) mustTake(m *sim.Machine, limit, key string, cost int64, allowed bool) {
	f.t.Helper()
	if d, err := m.Node.Take(limit, key, cost); err != nil || d.Allowed != allowed {
		f.t.Errorf("%s: taking %d from %s/%s is allowed: %v, %v", m.Name, cost, limit, key, d.Allowed, err)
	}
}

func TestTheDeathOfNonVotersChangesNothing(t *testing.T) {
	playFleet(t, 3, func(f *fleet) {
		voters, apps := f.Machines[:3], f.startNonVoters(4)
		f.awaitReady(apps...)
		f.sleep(time.Second)
		f.want(f.Machines, 7, voters...)
		f.mustRedeem(apps[0], "ann")
		f.mustTake(apps[1], "quota", "ann", 100, true)
		f.mustTake(apps[2], "brief", "ann", 1, true)
		f.sleep(time.Second)
		f.warnings.take()
		for _, m := range apps {
			f.kill(m)
		}
		for step := range 100 {
			f.sleep(200 * time.Millisecond)
			for _, m := range voters {
				s := m.Node.Stats()
				wrongMembers := s.UnreachableMembers != 0 || s.ExpectedMembers != 3
				wrongSeries := step > 25 && len(s.Peers)+len(s.FramesReceived) != 4
				if !isReady(m) || slices.Min(s.Speed[:]) < 1 || wrongMembers || wrongSeries {
					f.t.Fatalf("step %d, %s: speeds %v, peers %v, frames %v\n%q", step, m.Name, s.Speed, s.Peers, s.FramesReceived, standing(f.Cluster))
				}
			}
		}
		f.want(voters, 3, voters...)
		f.mustTake(voters[0], "quota", "ann", 1, false)
		f.take(voters[0].Node, "offer", "ann", 1)
		if text := f.warnings.take(); text != "" {
			f.t.Error(text)
		}
	})
}

// Non-voters come and go so fast that one is always dead but still listed, and another has just
// started. That must not delay the removal of dead members, or a new voter's vote.
func TestShortLivedNonVotersStallNeitherEvictionNorVotes(t *testing.T) {
	playFleet(t, 3, func(f *fleet) {
		first, dead, added := f.Machines[0], f.Machines[2], f.Add("r")
		const keys = 500 // some are in every shard, and the rounds leave time to sweep all shards
		for i := range 13 {
			app := f.startNonVoters(1)[0]
			switch i {
			case 1:
				f.kill(dead)
				f.start(added)
			case 2:
				for k := range keys {
					f.mustTake(first, "brief", fmt.Sprint("user-", k), 1, true)
				}
			}
			f.sleep(4 * time.Second)
			f.kill(app)
		}
		if got := votersOf(first); !slices.Equal(got, []string{"n00", "n01", added.Name}) {
			f.t.Errorf("the voters are %v", got)
		}
		for _, l := range first.Node.Stats().Limits {
			if l.Name == "brief" && l.EvictedFull != keys {
				f.t.Errorf("%d buckets were evicted, want %d", l.EvictedFull, keys)
			}
		}
	})
}

// One voter and all non-voters together are more than half of the members, and their wall clocks
// are wrong. They must not count as a majority.
func TestNonVotersMakeNoMajority(t *testing.T) {
	playFleet(t, 3, func(f *fleet) {
		f.ahead["app03"], f.ahead["app04"], f.ahead["app05"], f.ahead["app06"] = time.Hour, time.Hour, time.Hour, time.Hour
		voters, apps := f.Machines[:3], f.startNonVoters(4)
		f.awaitReady(apps...)
		f.sleep(2 * time.Second)
		for _, m := range f.Machines {
			if off := time.Until(m.Node.Now()); off.Abs() > time.Second {
				f.t.Errorf("the time of %s is off by %v", m.Name, off)
			}
		}
		minority := append(slices.Clone(apps), voters[0])
		f.Cut(minority, voters[1:])
		f.sleep(20 * time.Second)
		f.want(voters[1:], 3, voters...)
		for _, m := range minority {
			if state, _ := m.Node.State(); state != api.NoMajority || speed(m, "quorum") != 0 || speed(m, "share") > 0.34 {
				f.t.Errorf("%s is %s, and refills at %v", m.Name, state, m.Node.Cluster().Policies)
			}
		}
		f.mustRedeem(voters[1], "ann")
		f.take(apps[0].Node, "offer", "ann", 1)
		f.HealAll()
		f.sleep(6 * time.Second)
		f.want(f.Machines, 7, voters...)
	})
}

// Two non-voters are cut off together for so long that they are removed, and must catch up when
// they return. If that made Node.Run fail, closing the cluster would report it.
func TestRemovedNonVotersReturnAndCatchUp(t *testing.T) {
	playFleet(t, 1, func(f *fleet) {
		voter, apps := f.Machines[:1], f.startNonVoters(2)
		f.awaitReady(apps...)
		for round := range 2 {
			key := fmt.Sprint(round)
			f.Cut(apps, voter)
			f.mustTake(apps[0], "quota", "ann"+key, 100, true)
			f.sleep(20 * time.Second)
			f.want(voter, 1, voter...)
			f.mustTake(voter[0], "quota", "bob"+key, 100, true)
			if round == 1 { // change the cut-off side's member list, so that its nodes send the list with every frame
				f.stop(apps[1])
				apps = apps[:1]
			}
			f.sleep(5 * time.Second)
			f.HealAll()
			f.sleep(6 * time.Second)
			f.want(f.roles(), 1+len(apps), voter...)
			for _, m := range f.roles() {
				f.mustTake(m, "quota", "ann"+key, 1, false)
				f.mustTake(m, "quota", "bob"+key, 1, false)
				f.mustRedeem(m, m.Name+key)
			}
		}
	})
}

// The coordinator crashes and returns as a non-voter, with its name and disk. Later the edit is
// reverted.
func TestAVoterBecomesANonVoterAndBack(t *testing.T) {
	for _, nodes := range []int{2, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			playFleet(t, nodes, func(f *fleet) {
				edited := f.Machines[0]
				f.mustRedeem(edited, "ann")
				for _, voters := range [][]*sim.Machine{f.Machines[1:], f.Machines} {
					f.kill(edited)
					f.noVote[edited.Name] = len(voters) < nodes
					f.start(edited)
					f.awaitReady(edited)
					f.recover()
					f.want(f.Machines, nodes, voters...)
					f.take(edited.Node, "offer", "ann", 1)
				}
			})
		})
	}
}

// A non-voter starts first. Later it is the only member left, and keeps the data for the next voter.
func TestNonVotersAloneHaveNoMajority(t *testing.T) {
	playFleet(t, 0, func(f *fleet) {
		apps := f.startNonVoters(1)
		for round := range 2 {
			f.sleep(10 * time.Second)
			if state, why := apps[0].Node.State(); state != api.NoMajority || !strings.Contains(why, "start a node that votes") {
				f.t.Errorf("%s: %s", state, why)
			}
			if !f.take(apps[0].Node, "offer", "bob", 1).Undecided {
				f.t.Error("a non-voter decides alone")
			}
			voter := f.Add("r")
			f.start(voter)
			f.awaitReady(voter, apps[0])
			f.want(f.roles(), 2, voter)
			f.recover()
			f.take(apps[0].Node, "offer", "ann", 1)
			f.mustTake(voter, "quota", "ann", 100, round == 0)
			f.stop(voter)
		}
	})
}

func TestVotersRestartWhileDeadNonVotersAreListed(t *testing.T) {
	for name, end := range map[string]func(*strictCluster, *sim.Machine){"crash": (*strictCluster).kill, "stop": (*strictCluster).stop} {
		t.Run(name, func(t *testing.T) {
			playFleet(t, 3, func(f *fleet) {
				voters, apps := f.Machines[:3], f.startNonVoters(4)
				f.awaitReady(apps...)
				f.sleep(3 * time.Second)
				for _, m := range apps {
					f.kill(m)
				}
				for _, m := range voters {
					end(f.strictCluster, m)
				}
				for _, m := range voters {
					f.start(m)
				}
				f.awaitReady(voters...)
				f.recover()
				f.want(voters, 7, voters...)
				f.sleep(20 * time.Second)
				f.want(voters, 3, voters...)
			})
		})
	}
}

// A strict key always has an unconfirmed reservation, because each is made before the previous one
// is confirmed. A non-voter must still see the key's usage grow.
func TestANonVoterFollowsABusyStrictKey(t *testing.T) {
	playFleet(t, 3, func(f *fleet) {
		coordinator, app := f.roles()[0], f.startNonVoters(1)[0]
		f.awaitReady(app)
		f.Net.Default(delay(100 * time.Millisecond))
		for range 40 {
			f.clients.Go(func() {
				_, err := coordinator.Node.Reserve("budget", "ann", 1, time.Minute)
				must(f.t, err)
			})
			time.Sleep(75 * time.Millisecond)
		}
		if used := app.Node.LookAt(app.Node.Find("budget"), "ann").Used.Whole(); used < 10 {
			f.t.Errorf("stale: the non-voter counts %d of 40", used)
		}
	})
}
