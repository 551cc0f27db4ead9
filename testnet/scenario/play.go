package scenario

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/sim"
)

// SampleEvery is how often all nodes are looked at, besides the times that a scenario names.
const SampleEvery = 250 * time.Millisecond

// quiet is how long everybody has after the load to agree: one anti-entropy period.
const quiet = 20 * time.Second

// Result is what a play left behind.
type Result struct {
	Scenario *Scenario
	Samples  []Sample
	Observed *judge.Observed
	Began    time.Duration // zero of the scenario's times, on Observed's clock
	Verdict  *judge.Verdict
	Settled  time.Duration // after the load, when all laws held, or patience ended
	Checks   []Check
}

// Check is an expectation after the play.
type Check struct {
	*Expect
	Finding
}

// OK tells whether all was as expected.
func (r *Result) OK() bool {
	return !slices.ContainsFunc(r.Checks, func(c Check) bool { return !c.OK })
}

// Play plays s on a testnet of its own, inside a synctest bubble. An error means that it could not be played:
// what is not as expected is in the Result.
func Play(ctx context.Context, s *Scenario, seed uint64) (r *Result, err error) {
	net, err := local.New(local.Config{Limits: s.Limits, Seed: seed, Virtual: true})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, net.Close()) }()
	if err := net.Run(5*time.Second, nil); err != nil { // until the refill is what the metrics say of a second
		return nil, err
	}
	p := &play{&Result{Scenario: s, Observed: net.Observed, Began: net.Now()}, net, ctx}
	if err := p.load(s); err != nil {
		return nil, err
	}
	if err := p.calm(); err != nil {
		return nil, err
	}
	for _, e := range s.Expects {
		p.Checks = append(p.Checks, Check{e, e.find(p.Result)})
	}
	return p.Result, nil
}

// play is a scenario on its way.
type play struct {
	*Result
	net *local.Testnet
	ctx context.Context
}

// now is the scenario's time.
func (p *play) now() time.Duration { return p.net.Now() - p.Began }

// load plays the part under load: samples, then the steps that are due, then time.
func (p *play) load(s *Scenario) error {
	flows := make([]*sim.Flow, len(s.Loads))
	for i, l := range s.Loads {
		ms, err := p.net.Nodes(l.Nodes)
		if err != nil {
			return err
		}
		flows[i] = &l.Flow
		flows[i].Machines = ms
	}
	steps := s.Steps
	for now := p.now(); now < s.Lasts; now = p.now() {
		p.sample()
		for ; len(steps) > 0 && steps[0].At <= now; steps = steps[1:] {
			if err := steps[0].do(p.net); err != nil {
				return fmt.Errorf("line %d: %s: %w", steps[0].Line, steps[0].Text, err)
			}
		}
		var active []*sim.Flow
		for i, l := range s.Loads {
			if l.From <= now && now < l.To {
				active = append(active, flows[i])
			}
		}
		if err := p.run(s.next(now)-p.now(), active); err != nil {
			return fmt.Errorf("at %v: %w", p.now().Round(time.Millisecond), err)
		}
	}
	p.sample()
	return nil
}

// run lets d pass, unless nobody wants to go on.
func (p *play) run(d time.Duration, flows []*sim.Flow) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	return p.net.Run(d, flows)
}

// next is when something is next to be done: a sample, a step, an expectation, a load that
// begins or ends.
func (s *Scenario) next(now time.Duration) time.Duration {
	times := []time.Duration{s.Lasts, now.Truncate(SampleEvery) + SampleEvery}
	for _, step := range s.Steps {
		times = append(times, step.At)
	}
	for _, e := range s.Expects {
		times = append(times, e.from, e.to)
	}
	for _, l := range s.Loads {
		times = append(times, l.From, l.To)
	}
	return slices.Min(slices.DeleteFunc(times, func(t time.Duration) bool { return t <= now }))
}

func (p *play) sample() {
	s := Sample{At: p.now(), Nodes: make(map[string]local.State), Sums: make(map[string]judge.Sum)}
	for _, n := range nodes {
		s.Nodes[n] = p.net.State(n)
	}
	for limit, tally := range p.Observed.Tallies {
		s.Sums[limit] = tally.Sum
	}
	p.Samples = append(p.Samples, s)
}

// calm lets time pass without load until the laws hold, and judges.
func (p *play) calm() error {
	const step = time.Second
	ended := p.now()
	if err := p.still(judge.Window + 2*step); err != nil {
		return err
	}
	for {
		p.net.Look()
		p.Verdict = p.Scenario.judgeOf(p.Observed, p.net.Laws())
		p.Settled = p.now() - ended
		if len(p.Verdict.Breaches) == 0 || p.Settled >= quiet {
			return nil
		}
		if err := p.still(step); err != nil {
			return err
		}
	}
}

// still lets d pass without load.
func (p *play) still(d time.Duration) error {
	for end := p.now() + d; p.now() < end; p.sample() {
		if err := p.run(min(SampleEvery, end-p.now()), nil); err != nil {
			return err
		}
	}
	return nil
}

// judgeOf holds the run against the laws. Of a flood of new keys each bucket is used once and may
// be forgotten as soon as it is full, or never have been: its slots say nothing. The takes of a burst are not attributed to slots.
func (s *Scenario) judgeOf(o *judge.Observed, l judge.Laws) *judge.Verdict {
	calm := *o
	calm.Holdings = maps.Clone(o.Holdings)
	for id := range calm.Holdings {
		if strings.HasPrefix(id.Key, burstKey) {
			delete(calm.Holdings, id)
		}
		for _, load := range s.Loads {
			if load.Flow.New && load.Flow.Limit == id.Limit {
				delete(calm.Holdings, id)
			}
		}
	}
	return judge.Of(&calm, l)
}
