package findings

import (
	"bytes"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/lifecycle"
)

// The indexes of the members of a healthy cluster.
const (
	ap = iota
	eu
	us
)

// healthy returns the state of eu-1, in a cluster of three regions with strict limits.
func healthy() *State {
	s := &State{
		Node: "eu-1", WaitsFor: lifecycle.Nothing, Majority: true, WantedVoters: 3, Join: []string{"us-1:7946"},
		Stores:        []api.StoreHealth{{Name: "Cloudflare KV", Role: "primary", Healthy: true}, {Name: "Redis", Role: "fallback", Healthy: true}},
		SnapshotEvery: 10 * time.Second, SnapshotAge: 5 * time.Second,
	}
	for _, region := range []string{"ap", "eu", "us"} {
		m := api.Member{Node: region + "-1", Region: region, State: "alive", Voter: true, WantedVoters: 3, Version: 12}
		s.Members = append(s.Members, Member{Member: m, Linked: true, InLog: true})
	}
	return s
}

func lose(s *State, members ...int) {
	for _, i := range members {
		s.Members[i].State, s.Members[i].Linked = "unreachable", false
		breaks(s, NoUDP, "eu-1 "+s.Members[i].Node)
	}
}

func cutOff(s *State) {
	lose(s, ap, us)
	s.WaitsFor, s.Majority, s.StopsRefill = lifecycle.Majority, false, true
}

// breaks adds broken links, each as "FROM TO".
func breaks(s *State, fault Fault, links ...string) {
	for _, link := range links {
		from, to, _ := strings.Cut(link, " ")
		s.Broken = append(s.Broken, Link{from, to, fault})
	}
}

func alone(s *State) {
	s.Members, s.WantedVoters = s.Members[eu:us], 0
	s.Members[0].WantedVoters = 0
}

func noLeader(s *State) {
	s.Outage = &Outage{Cause: "they have no leader: the cluster has no majority without ap-1, us-1", Absent: []string{"ap-1", "us-1"}}
}

func delayed(s *State) {
	s.Outage = &Outage{Cause: "the voters are still loading", IsDelayed: true}
}

// fourth adds an obstacle at the address of a fourth node in the join list.
func fourth(s *State, cause string) {
	s.Obstacles = append(s.Obstacles, gossip.Obstacle{Cause: cause, Name: "sa-1:7946", Addr: "203.0.113.4:7946", Advertised: "10.0.0.2:7946"})
}

func wantFour(s *State) {
	s.WantedVoters = 4
	for i := range s.Members {
		s.Members[i].WantedVoters = 4
	}
}

// lasting returns the findings for a state that has lasted for two minutes.
func lasting(s *State) []api.Finding {
	tracker, now := NewTracker(slog.New(slog.DiscardHandler)), time.Now()
	tracker.Update(now, s)
	return tracker.Findings(now.Add(2*time.Minute), s)
}

func TestEachSituationHasItsFinding(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*State)
		ids    string
		spare  int
		says   string // a pattern for the problems, actions, nodes and regions
		never  string
	}{
		{"a healthy cluster", func(*State) {}, "", 1, "", ""},
		{"a lone node", func(s *State) { alone(s); s.Join = nil }, "", 0, "", ""},
		{"a non-voter has gone", func(s *State) {
			s.Members = append(s.Members, Member{Member: api.Member{Node: "web", State: "unreachable", NeverVotes: true}})
		}, "", 1, "", ""},
		{"a pause that is over", func(s *State) { s.Paused = time.Minute }, "", 1, "", ""},

		{"this node is cut off", cutOff, "no_majority", -1,
			`2 of 3 votes are missing \(ap-1, us-1\) in regions ap, us.*this node in region eu is cut off.*repair the network.*do not restart.*if they are down, start them.*forget ap-1 us-1 \[ap-1 us-1] \[ap us]`,
			"restart the missing"},
		{"it is cut off, with strict limits", func(s *State) { cutOff(s); noLeader(s) }, "no_majority strict_unavailable", -1,
			"denies all requests to strict limits, because they have no leader.*repair the network", ""},
		{"it is cut off, and no limit needs a majority", func(s *State) { cutOff(s); s.WaitsFor, s.StopsRefill = lifecycle.Nothing, false }, "no_majority", -1, "cut off", "refill"},
		{"it is cut off by another key", func(s *State) { cutOff(s); s.OtherKey = []string{"us-1"} }, "no_majority", -1, "us-1 uses a different gossip key", "forget"},
		{"it has reached nobody since its start", func(s *State) { cutOff(s); s.Members[ap].Voter, s.Members[us].Voter = false, false }, "no_majority", -1,
			"has not reached ap-1, us-1.*forget ap-1 us-1", "a start takes|--force"},
		{"it resumes from a pause", func(s *State) { cutOff(s); noLeader(s); s.Paused = time.Minute }, "paused", -1, "paused for 1m0s", "forget|network"},
		{"it resumes, and one peer has answered", func(s *State) { lose(s, us); s.Paused = time.Minute }, "paused", 0, "paused", "forget|us-1"},

		{"a voter's TCP is blocked", func(s *State) { s.Members[us].NoLog = true; breaks(s, TCPBlocked, "ap-1 us-1", "eu-1 us-1") }, "tcp_blocked no_log", 0,
			`(?s)no TCP connection from ap-1 to us-1 in region us, from eu-1.*open for TCP.*before you stop another voter`, "MTU"},
		{"TCP is blocked between the followers", func(s *State) { breaks(s, TCPBlocked, "ap-1 us-1", "us-1 ap-1") }, "tcp_blocked", 0, "from ap-1 to us-1", "eu-1"},
		{"the followers have no link", func(s *State) { breaks(s, NoUDP, "ap-1 us-1", "us-1 ap-1") }, "link_failing", 0, "from ap-1 to us-1", "eu-1"},
		{"this node has no UDP to the leader", func(s *State) {
			s.Members[us].State, s.Members[eu].NoLog = "unreachable", true
			breaks(s, NoUDP, "eu-1 us-1")
		}, "link_failing no_log", 0, "from eu-1 to us-1.*open between these nodes for UDP", "forget"},
		{"large packets vanish", func(s *State) { delayed(s); breaks(s, TCPStalls, "eu-1 us-1") }, "strict_unavailable", -1, "no coordinator yet: TCP connections from eu-1 to us-1.*MTU", "port|loading"},
		{"they vanish on one link", func(s *State) { s.Members[us].NoLog = true; breaks(s, TCPStalls, "eu-1 us-1") }, "tcp_stalls no_log", 0, "MTU", "port"},
		{"TCP is blocked everywhere", func(s *State) { delayed(s); breaks(s, TCPBlocked, "eu-1 us-1") }, "strict_unavailable", -1, "open for TCP", "MTU"},
		{"a full disk", func(s *State) { s.Members[us].Disk, s.Members[us].NoLog = "failing", true }, "disk_failing", 0, "disk of us-1.*before you stop another voter", "second"},
		{"a slow disk", func(s *State) { s.Members[ap].Disk = "slow" }, "disk_slow", 1, "ap-1 in region ap takes a second or more", "full"},
		{"a new voter is not in the log yet", func(s *State) { s.Members[ap].InLog = false }, "", 0, "", ""},

		{"a region is lost", func(s *State) { lose(s, us) }, "members_missing", 0, `unreachable: us-1 in region us.*forget NAME \[`, "--force"},
		{"a peer has never responded", func(s *State) {
			lose(s, us)
			s.Members[us].NeverReached, s.Members[us].Address = true, "172.17.0.1:7946"
		}, "members_missing", 0, "--advertise if 172.17.0.1:7946 is not the right address for us-1", "same address"},
		{"members share an address", func(s *State) {
			cutOff(s)
			s.Members[us].NeverReached = true
			s.Members[eu].Address, s.Members[us].Address = "172.17.0.1:7946", "172.17.0.1:7946"
		}, "no_majority", -1, "eu-1, us-1 advertise the same address, 172.17.0.1:7946, so set --advertise", ""},
		{"a peer has another key", func(s *State) { lose(s, us); s.OtherKey = []string{"us-1"} }, "other_key", 0, "correct gossip.keys", "forget"},
		{"a restart", func(s *State) { lose(s, us); s.Members[us].Stopped = true }, "member_stopped", 0, "stopped: us-1.*lower gossip.voters", "unreachable|forget"},
		{"a lagging peer", func(s *State) { s.Members[us].LagMS = 6000 }, "replication_lag", 1, "to us-1", ""},
		{"a cluster of its own", alone, "only_member", 0, "configured to join us-1:7946.*second cluster", "a start takes"},
		{"a rejected file would stop a restart", func(s *State) { s.FileRejected, s.NeedRestart = true, []string{"tls"} },
			"config_rejected restart_pending", 1, "restarts: tls.*correct the file first", "one node at a time"},
		{"gossip is on loopback", func(s *State) { alone(s); s.Gossip = "127.0.0.1:7946" }, "only_member", 0, "--gossip .* us-1:7946 can reach.*loopback", ""},
		{"all nodes are on loopback", func(s *State) { alone(s); s.Gossip, s.Join = "[::1]:1", []string{"localhost:2"} }, "only_member", 0, "", "loopback"},
		{"too few voters", func(s *State) { s.Members = s.Members[:us] }, "too_few_voters", 0, "2, while gossip.voters is 3", ""},
		{"a spare address", func(s *State) {
			fourth(s, "silent")
			fourth(s, "other_cluster")
			fourth(s, "no_udp")
		}, "", 1, "", ""},
		{"an added node is silent", func(s *State) { wantFour(s); fourth(s, "silent") }, "not_joined too_few_voters", 1, "none responds at sa-1:7946", ""},
		{"it has another key", func(s *State) { fourth(s, "other_key") }, "cannot_join", 1, `gossip key differs.*sa-1:7946 \(203.0.113.4:7946\)`, "UDP"},
		{"it has another cluster name", func(s *State) { wantFour(s); fourth(s, "other_cluster") }, "cannot_join too_few_voters", 1, "cluster name of sa-1", "key"},
		{"a member's UDP is blocked", func(s *State) {
			lose(s, us)
			s.Obstacles = []gossip.Obstacle{{Cause: "no_udp", Node: "us-1", Addr: "10.0.0.3:7946"}}
		}, "cannot_join members_missing", 0, "UDP is blocked between this node and us-1", ""},
		{"others reach that member", func(s *State) { s.Obstacles = []gossip.Obstacle{{Cause: "no_udp", Node: "us-1"}} }, "", 1, "", ""},
		{"its own name is private", func(s *State) { s.WaitsFor, s.Advertise = lifecycle.Peers, "eu-1:7946"; fourth(s, "own_address") },
			"cannot_join not_ready", 1, "eu-1:7946 resolves to the private address 10.0.0.2:7946", "blocked"},
		{"all names are private", func(s *State) { cutOff(s); s.Advertise = "eu-1:7946"; fourth(s, "own_address") },
			"no_majority cannot_join", -1, "eu-1:7946 resolves to the private address", ""},
		{"different settings", func(s *State) { s.Members[ap].WantedVoters, s.Members[us].WantedVoters = 0, 5 }, "voters_differ", 1, "not set on ap-1, 5 on us-1", ""},
		{"an upgrade", func(s *State) { s.Members[ap].Version = 11 }, "older_release", 1, "on ap-1", ""},
		{"a node that is too old", func(s *State) { s.TooOld = []gossip.Outdated{{Node: "old", Version: 13}} }, "release_too_old", 1, "old runs a release before .*; upgrade it", ""},
		{"two clocks", func(s *State) { lose(s, ap); s.Members[us].ClockSkewMS = -3000 }, "members_missing clock_skew", 0, "clocks of eu-1 and us-1 are 3s apart", "this machine"},
		{"this clock", func(s *State) { s.Members[ap].ClockSkewMS, s.Members[us].ClockSkewMS = -3000, -3000 }, "clock_skew", 1, "this machine's clock is off by 3s", "apart"},
		{"a peer's clock", func(s *State) { s.Members[ap].ClockSkewMS = 3000 }, "", 1, "", ""},

		{"the fallback is dead", func(s *State) { s.Stores[1].Healthy = false }, "fallback_store_failing", 1, "Redis, is failing.*if Cloudflare KV failed", "snapshots go to"},
		{"the fallback rejects the password", func(s *State) {
			s.Stores[1].Healthy, s.StoreErrors = false, []string{"", "WRONGPASS: check the password"}
		}, "fallback_store_failing", 1, "WRONGPASS: check the password.*if Redis is gone for good, remove it", "the log"},
		{"KV is down", func(s *State) { s.Stores[0].Healthy, s.UsesFallback = false, true }, "primary_store_failing", 1, "Cloudflare KV, is failing.*snapshots go to Redis", "old"},
		{"both stores are down", func(s *State) {
			s.Stores[0].Healthy, s.Stores[1].Healthy = false, false
			s.SnapshotAge = 10 * time.Minute
		}, "snapshot_too_old primary_store_failing fallback_store_failing", 1, "do not restart", "snapshots go to|if Cloudflare KV failed"},
		{"the address is gone", func(s *State) { lose(s, ap); lose(s, us); s.LostAddress = "10.0.0.1" }, "address_lost", 0, "no longer has the address 10.0.0.1.*restart", "do not restart"},
		{"no snapshot at all", func(s *State) { s.SnapshotAge = 0 }, "snapshot_too_old", 1, "no snapshot yet", ""},

		{"it is joining", func(s *State) { s.WaitsFor, s.SnapshotAge = lifecycle.Peers, 0 }, "not_ready", 1, "joining: looking.*check that its --join", "snapshot"},
		{"it waits for its issuer", func(s *State) { s.WaitsFor = lifecycle.JWTKeys }, "not_ready", 1, "syncing: fetching the keys.*reaches the issuer", "gossip"},
		{"its name leads elsewhere", func(s *State) { s.WaitsFor, s.Detail = lifecycle.Admission, "cannot advertise eu-1:7946; correct DNS" }, "not_ready", 1, "correct DNS", "gossip key"},
		{"it cannot apply the limits", func(s *State) { s.WaitsFor, s.Detail = lifecycle.Limits, "their format is newer" }, "not_ready", 1, "format is newer.*upgrade it", "a start takes"},
		{"a mistake in the file", func(s *State) { s.FileRejected = true }, "config_rejected", 1, "previous config remains active", ""},
		{"an outdated file", func(s *State) { s.Drift = []string{"api"} }, "config_drift", 1, "active limits: api", ""},
		{"tokens do not count", func(s *State) { s.HasJWTProblems = true }, "jwt", 1, "limited as anonymous", ""},
		{"refill is paused", func(s *State) { s.RefillPaused = true }, "refill_paused", 1, "refill resume", ""},
		{"failover", func(s *State) { s.Failover, s.HasBackups = true, true }, "failover", 1, "in addition to the limits", "no effect"},
		{"failover without a backup", func(s *State) { s.Failover = true }, "failover", 1, "no limit has a backup", "in addition"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := healthy()
			c.change(s)
			var ids []string
			var said string
			for _, f := range lasting(s) {
				ids = append(ids, f.ID)
				said += fmt.Sprintln(f.Problem+"; "+f.Action, f.Nodes, f.Regions)
			}
			if got := strings.Join(ids, " "); got != c.ids || !regexp.MustCompile(c.says).MatchString(said) {
				t.Errorf("got %q, want %q with %q:\n%s", got, c.ids, c.says, said)
			}
			if s.WaitsFor != lifecycle.Nothing {
				said += NotReady(s)
			}
			said += StrictUnavailable(s)
			if c.never != "" && regexp.MustCompile(c.never).MatchString(said) {
				t.Errorf("%q is wrong here:\n%s", c.never, said)
			}
			if _, spare, _ := Voters(s); spare != c.spare {
				t.Errorf("%d more voters may fail, want %d", spare, c.spare)
			}
		})
	}
}

func TestTheLogHasEachLastingFindingOnce(t *testing.T) {
	var log bytes.Buffer
	tracker, now := NewTracker(slog.New(slog.NewTextHandler(&log, nil))), time.Now()
	play := func(seconds int, change func(*State)) string {
		log.Reset()
		s := healthy()
		change(s)
		for range seconds {
			now = now.Add(time.Second)
			tracker.Update(now, s)
		}
		return log.String()
	}
	for i, step := range []struct {
		seconds int
		change  func(*State)
		want    string
	}{
		{2, func(s *State) { lose(s, us) }, `^$`},
		{2, func(*State) {}, `^$`},
		{60, func(s *State) { lose(s, us) }, `^.* level=WARN msg="unreachable: us-1.* finding=members_missing\n$`},
		{60, func(s *State) { lose(s, ap) }, `^.* level=WARN msg="unreachable: ap-1.*\n$`},
		{60, func(*State) {}, `^.* level=INFO msg="resolved: unreachable: ap-1 in region ap" finding=members_missing\n$`},
		{1, func(s *State) { cutOff(s); s.Paused = time.Minute }, `^.* level=WARN msg="this node was paused.*\n$`},
		{60, func(*State) {}, `^$`},
		{60, func(s *State) { lose(s, us) }, `unreachable`},
		{5, func(s *State) { lose(s, us); s.WaitsFor = lifecycle.Exit }, `^$`},
	} {
		if got := play(step.seconds, step.change); !regexp.MustCompile(step.want).MatchString(got) {
			t.Errorf("step %d logs %q, want %q", i, got, step.want)
		}
	}
}
