package snapshots

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// Each history mixes requests to all kinds of limit with changes of accounts and limits, crashes,
// partitions and failing stores. See checkExact and checkBounds for what must hold. OPENCLAW_LONG=1
// plays 1,000 histories.
//
// A seed determines the steps, but not the nodes' own random choices, such as the time of each
// snapshot. Use -count to repeat a seed that failed.
func TestStoresRestoreWhatWholeSegmentsWould(t *testing.T) {
	harness.LongStory(t)
	seeds.Run(t, 100, func(t *testing.T, seed uint64) {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			s := newHistory(t, net, seed)
			s.play()
			s.expectNoReportedLoss()
			for _, failure := range s.failures[:min(3, len(s.failures))] {
				t.Errorf("%v; %d failures\n%s", s.cluster, len(s.failures), failure)
			}
		})
	})
}

// history is a cluster, and what has been done to it.
type history struct {
	*cluster
	began    time.Time
	previous settings // before the latest edit
	open     []reservation
	expiries []time.Time // of all reservations
	used     totals
	floors   []floor
	log      []string // lines with an asterisk concern all keys
	failures []string

	accounts  []string        // customers whose accounts have been changed
	replanned map[string]bool // see noteReplan
}

func newHistory(t *testing.T, net *memnet.Network, seed uint64) *history {
	return &history{cluster: newCluster(t, net, rand.New(rand.NewPCG(seed, 0))), began: time.Now(), used: totals{}, replanned: map[string]bool{}}
}

// play runs the history until its end or its first failed check.
func (s *history) play() {
	defer func() {
		for _, h := range s.running() {
			h.stop()
		}
	}()
	for _, h := range s.hosts {
		s.start(h)
	}
	for _, h := range s.hosts {
		h.AwaitReady()
	}
	for i := range meterKeys {
		s.meter(pick(s.rng, s.hosts...), user(i), 1)
	}
	for i := range subjects {
		s.countVote(pick(s.rng, s.hosts...), counted(i))
	}
	if s.rng.IntN(10) == 0 && s.hosts[0].Config.Persist.SnapshotEvery == time.Second {
		s.playPhase(900, 0) // long enough for a chain of deltas to reach its greatest length
	}
	for i := 0; i < 2 && len(s.failures) == 0; i++ {
		s.playPhase(30+s.rng.IntN(90), pick(s.rng, 0, 8, 25))
	}
}

// playPhase sends requests for some steps, and then checks the stores. On average, one step in
// disruptEvery has a disruption. With 0 none has, because most disruptions end a chain of deltas.
func (s *history) playPhase(steps, disruptEvery int) {
	for range steps {
		s.step()
		if disruptEvery > 0 && s.rng.IntN(disruptEvery) == 0 {
			s.disrupt()
		}
		time.Sleep(round)
		s.buryDead()
	}
	for _, h := range s.running() {
		h.process.crashAt(0)
	}
	s.buryDead()
	if s.rng.IntN(3) == 0 {
		s.checkBounds(pick(s.rng, s.hosts...))
	}
	s.checkExact()
}

// step does the ordinary work of half a second.
func (s *history) step() {
	for _, h := range s.hosts {
		if h.process == nil && s.rng.IntN(16) == 0 {
			s.restart(h)
		}
	}
	serving := s.serving()
	if len(serving) == 0 {
		return
	}
	for range s.rng.IntN(10) {
		s.request(pick(s.rng, serving...))
	}
	if s.rng.IntN(5) == 0 {
		s.changeAccount(pick(s.rng, serving...))
	}
	if s.rng.IntN(20) == 0 {
		s.snapshot()
	}
}

func (s *history) logf(h *host, format string, args ...any) {
	s.log = append(s.log, fmt.Sprintf("%7.2fs %s ", time.Since(s.began).Seconds(), h.Config.Node)+fmt.Sprintf(format, args...))
}

// fail records a failed check of a bucket or rating, with the steps that concern it.
func (s *history) fail(name, format string, args ...any) {
	_, key, _ := strings.Cut(name, "/")
	concerns := regexp.MustCompile(`\*| ` + name + `\b|/` + name + `\b|org=` + key + `\b`)
	lines := []string{name + ": " + fmt.Sprintf(format, args...)}
	for _, line := range s.log {
		if concerns.MatchString(line) {
			lines = append(lines, line)
		}
	}
	s.failures = append(s.failures, strings.Join(lines, "\n"))
}
