package cluster

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/memnet"
)

var update = flag.Bool("update", false, "rewrite the transcripts of the life cycle")

const transcriptLimits = "limits: [{name: api, key: org, capacity: 10, refill_rate: 1}]"

// transcript records the log of one node, and each change of its /readyz.
type transcript struct {
	*harness.Operator
	peers []*harness.Machine

	lines  []string
	since  time.Time // the last event
	logged int       // bytes of the log that are in lines
	readyz string
}

var (
	logLine    = regexp.MustCompile(`level=(\w+) msg=("(?:[^"\\]|\\.)*"|\S+)`)
	randomPeer = regexp.MustCompile(`from edge-\d`)
)

// observe records what is new. Lines of one moment come from several goroutines, so they are sorted.
func (s *transcript) observe() {
	synctest.Wait()
	var lines []string
	log := s.Log.String()
	for _, m := range logLine.FindAllStringSubmatch(log[s.logged:], -1) {
		if !strings.HasPrefix(m[2], `"memberlist:`) { // it probes at random moments
			lines = append(lines, m[1]+" "+randomPeer.ReplaceAllString(m[2], "from a peer"))
		}
	}
	slices.Sort(lines)
	status, body := s.Try("GET /readyz", "")
	var got struct {
		State, Detail string
		Finding       struct{ Problem, Action string }
	}
	if err := json.Unmarshal([]byte(body), &got); err != nil {
		s.T.Fatal(err)
	}
	if strings.TrimSuffix(got.Finding.Problem+"; "+got.Finding.Action, "; ") != got.Detail {
		s.T.Fatalf("the finding differs from the detail: %s", body)
	}
	if now := strings.TrimSpace(fmt.Sprintln("readyz", status, got.State, randomPeer.ReplaceAllString(got.Detail, "from a peer"))); now != s.readyz {
		lines, s.readyz = append(lines, now), now
	}
	s.logged = len(log)
	for _, line := range lines {
		s.lines = append(s.lines, fmt.Sprintf("%6.2f %s", time.Since(s.since).Seconds(), line))
	}
}

// event does something, and records the time after it.
func (s *transcript) event(name string, do func(), lasts time.Duration) {
	s.lines, s.since = append(s.lines, "# "+name), time.Now()
	do()
	for s.observe(); time.Since(s.since) < lasts; s.observe() {
		time.Sleep(10 * time.Millisecond)
	}
}

func (s *transcript) stop() {
	if len(s.peers) > 0 { // so that the last round of gossip does not race with one of memberlist
		time.Sleep(60 * time.Millisecond)
	}
	ended := make(chan error, 1)
	s.event("stop", func() { go func() { ended <- s.End() }() }, 3*time.Second)
	s.lines = append(s.lines, fmt.Sprint("# Run returns ", <-ended))
}

func (s *transcript) cut(isCut bool) func() {
	return func() { harness.Partition(s.Net, isCut, s.Machine, s.peers...) }
}

// hungStore never lists its keys.
type hungStore struct{ persist.Store }

func (hungStore) List(ctx context.Context, _ string) ([]persist.Entry, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (s *transcript) launchWithHungStore() {
	store, err := disk.Open("kv", nodetest.Disk(s.T))
	if err != nil {
		s.T.Fatal(err)
	}
	s.Config.Stores = &config.Stores{Primary: hungStore{store}, Shared: true}
	s.Launch()
}

var lifeCycles = map[string]struct {
	peers int
	play  func(s *transcript)
}{
	"first-start": {0, func(s *transcript) { s.event("start", s.Launch, time.Second) }},
	"restart": {2, func(s *transcript) {
		s.Config.Voters = 3
		s.event("start", s.Launch, 2*time.Second)
		s.stop()
		s.event("start", s.Launch, 2*time.Second)
	}},
	"hung-store":          {0, func(s *transcript) { s.event("start", s.launchWithHungStore, 31*time.Second) }},
	"stop-during-restore": {0, func(s *transcript) { s.event("start", s.launchWithHungStore, time.Second) }},
	"no-majority": {2, func(s *transcript) {
		s.event("start", s.Launch, 2*time.Second)
		s.event("partition", s.cut(true), 4*time.Second)
		s.stop()
		s.event("start", s.Launch, 18*time.Second)
	}},
	"non-voter": {1, func(s *transcript) {
		s.Config.NoVote = true
		s.event("start", s.Launch, 2*time.Second)
	}},
	"embedded": {0, func(s *transcript) {
		s.Config.Gossip = ""
		s.event("new", func() {
			var err error
			if s.Node, err = inside.New(s.Config); err != nil {
				s.T.Fatal(err)
			}
		}, 0)
		s.event("run, and take at once", func() {
			ctx, cancel := context.WithCancel(context.Background())
			done := make(chan error, 1)
			go func() { done <- s.Run(ctx) }()
			s.End = func() error { cancel(); return <-done }
			s.MustTake("api", "ann", 1)
			time.Sleep(50*time.Millisecond - time.Since(s.since)) // the restore races with the first tick, so the start takes two or three
		}, time.Second)
	}},
	"removal": {2, func(s *transcript) {
		s.event("start", s.Launch, 2*time.Second)
		s.event("partition", s.cut(true), 4*time.Second)
		s.event("forget, and heal", func() {
			if err := s.peers[0].Forget(s.Config.Node, false); err != nil {
				s.T.Fatal(err)
			}
			s.cut(false)()
			time.Sleep(10 * time.Second) // the node contacts its peers at a random moment
		}, 0)
	}},
}

// Each transcript has the seconds since the last event. After an intended change, rewrite them with
// -update.
func TestTranscriptsOfTheLifeCycle(t *testing.T) {
	for name, story := range lifeCycles {
		t.Run(name, func(t *testing.T) {
			harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
				configure := func(c *config.Config) {
					*c = fixture.WithFile(t, *c, harness.AccountsFile(1, transcriptLimits))
					c.Tick = 20*time.Millisecond + time.Microsecond // so that no tick races with a round of gossip
					c.Persist.SnapshotEvery = time.Hour
				}
				net.Default(memnet.Link{Delay: time.Millisecond})
				s := &transcript{peers: harness.StartCluster(t, net, story.peers, configure)}
				defer harness.StopAll(s.peers...)
				time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(5*time.Second + 13*time.Millisecond)))
				s.Operator = harness.NewOperator(harness.NewMachine(t, net, story.peers, nodetest.Disk(t)))
				configure(&s.Config)
				for _, peer := range s.peers {
					s.Config.Join = append(s.Config.Join, peer.Addr)
				}
				story.play(s)
				s.stop()
				compareTranscript(t, filepath.Join("testdata", name+".txt"), strings.Join(s.lines, "\n")+"\n")
			})
		})
	}
}

func compareTranscript(t *testing.T, path, got string) {
	t.Helper()
	if *update {
		fixture.WriteFile(t, path, got)
	}
	if want, err := os.ReadFile(path); err != nil || got != string(want) {
		t.Errorf("%v\ngot:\n%s\nwant:\n%s", err, got, want)
	}
}
