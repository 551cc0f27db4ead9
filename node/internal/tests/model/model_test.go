package model_test

// The model test plays random histories against real nodes and against node/internal/tests/model,
// and compares the two.
//
//	model_test.go              histories: generate, play, shrink
//	model_config_test.go       random configs; add a setting here
//	model_operations_test.go   random operations; add an operation here
//	model_edits_test.go        config edits, their reverts, and idle months
//	model_disruptions_test.go  restarts, crashes and races
//	model_accounts_test.go     plans, blocks, overrides and erasures
//	model_grants_test.go       top-ups and their revocation
//	model_writes_test.go       administrative writes during crashes, downtime and partitions
//	model_restores_test.go     restores into the same, an empty and another cluster
//	model_calls_test.go        random requests
//	model_conditions_test.go   when and unless, and the attributes of requests
//	model_resets_test.go       resets, and takes that lead to a lockout
//	model_chains_test.go       histories with a spending chain
//	model_sliding_test.go      histories with sliding windows
//	model_overshoot_test.go    histories with refunds after a short window
//	model_bans_test.go         histories with count_when
//	model_idempotency_test.go  takes, refunds and resets with idempotency keys
//	model_compare_test.go      comparison of decisions and metrics
//	model_usage_test.go        comparison of buckets and usage
//	model_views_test.go        comparison of predictions, exports and statistics
//	model_scenarios_test.go    sequences that random steps rarely produce
//	model_found*_test.go       reduced histories in which the product or the model was wrong
//	model_choices_test.go      what the model learns from the nodes where several results are permitted
//	model_precision_test.go    bounds on how often the model is unsure, and its citations of the manual
//	model_laws_test.go         two properties of every history that do not depend on the model
//	model_mutations_test.go    proof that the test notices a missing step
//	model_cluster_test.go      the nodes
//	model_{http,redis,envoy,go}_test.go  the encodings of the front ends

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/internal/tests/model"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const (
	stepsPerHistory  = 100
	differsFromModel = "the product differs from the model"
)

// TestNodesMatchModel plays the histories, and then checks that the comparison was precise enough
// to mean something.
func TestNodesMatchModel(t *testing.T) {
	seeds.SkipSlow(t)
	const onOneNode, onThreeNodes = 50, 10
	all := &summary{Tally: model.NewTally()}
	t.Run("nodes=1", func(t *testing.T) { checkModel(t, newHistory, 1, onOneNode, all) })
	t.Run("nodes=3", func(t *testing.T) { checkModel(t, newHistory, 3, onThreeNodes, all) })
	t.Log(all)
	if all.histories == onOneNode+onThreeNodes && os.Getenv("OPENCLAW_MODEL_SEEDS") == "" {
		all.check(t, leastReached)
	}
}

// checkModel plays count seeds, or as many as OPENCLAW_MODEL_SEEDS says.
func checkModel(t *testing.T, generate func(seed uint64, nodes int) history, nodes, count int, all *summary) {
	if seeds.Long() {
		count *= 4
	}
	if text := os.Getenv("OPENCLAW_MODEL_SEEDS"); text != "" {
		var err error
		if count, err = strconv.Atoi(text); err != nil {
			t.Fatal("OPENCLAW_MODEL_SEEDS: ", err)
		}
	}
	var failures atomic.Int32
	seeds.Run(t, count, func(t *testing.T, seed uint64) {
		if failures.Load() > 0 && flag.Lookup("test.failfast").Value.String() == "true" { // the flag does not stop parallel subtests
			t.Skip("another seed has failed")
		}
		h := generate(seed, nodes)
		h.seed = seed
		w, report := h.play(t)
		if report == "" {
			all.add(w)
			return
		}
		if failures.Add(1) <= 3 && os.Getenv("OPENCLAW_MODEL_SHRINK") != "0" { // shrinking is slow
			report = h.shrink(t, report)
		}
		t.Errorf("%s; repeat with OPENCLAW_SEED=%d\n%s", differsFromModel, seed, report)
	})
}

// history is one test case. Each step has a random seed of its own, so that removing a step does
// not change the others.
type history struct {
	nodes     int
	seed      uint64 // for the random choices of the nodes
	start     time.Time
	generator generator
	config    model.Config // generator.config, possibly reduced by shrinking
	steps     []step
}

type step struct {
	run  operation
	node int
	seed uint64
}

func newHistory(seed uint64, nodes int) history {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(nodes))), nodes: nodes}
	g.config, g.callers = g.newConfig(), g.newCallers()
	// 1 February 2027 is a Monday, so both a month and a week end at its midnight. The hours 0, -1
	// and -9 are that midnight in UTC, Berlin and Tokyo.
	boundary := time.Date(2027, 2, 1, pick(g, 0, 0, -1, -9), 0, 0, 0, time.UTC)
	h := history{nodes: nodes, generator: *g, config: g.config, start: boundary.Add(-time.Duration(10+g.IntN(80)) * time.Second)}
	weighted := byWeight(operations)
	for range stepsPerHistory {
		h.steps = append(h.steps, step{pick(g, weighted...), g.IntN(nodes), g.Uint64()})
	}
	for i := range uint64(2) {
		for _, op := range []operation{scenarios[(2*seed+i)%uint64(len(scenarios))], pick(g, weighted...), pick(g, weighted...)} {
			h.steps = append(h.steps, step{op, g.IntN(nodes), g.Uint64()})
		}
	}
	h.endWith(slowDownAfterEviction, g)
	return h
}

// endWith adds a scenario that needs several nodes, if the history has them.
func (h *history) endWith(op operation, g *generator) {
	if h.nodes > 1 {
		h.steps = append(h.steps, step{run: auditAll}, step{op, g.IntN(h.nodes), g.Uint64()})
	}
}

// play returns an empty report if product and model agree. Otherwise the report has the config, the
// operations and the first difference.
func (h history) play(t *testing.T) (w *world, report string) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		time.Sleep(time.Until(h.start))
		w = &world{cluster: newCluster(t, net, h.nodes, rand.NewPCG(h.seed, 0)), model: model.New(h.config, time.Now()), version: 1, callers: h.generator.callers,
			balances: map[balanceID]balance{}}
		w.cluster.started = func(at time.Time) { w.model.Started(at) }
		if h.nodes == 1 {
			w.model.Holds = w.holds
		}
		for name := range strings.SplitSeq(os.Getenv("OPENCLAW_MODEL_WITHOUT"), ",") {
			w.model.Without = append(w.model.Without, model.Limitation(name))
		}
		defer w.cluster.close()
		defer func() {
			if cause := recover(); cause != nil {
				if _, ok := cause.(difference); !ok {
					cause = fmt.Sprintf("panic: %v\n%s", cause, debug.Stack())
				}
				report = fmt.Sprintf("%s\n%s\n\n%s", configYAML(h.config), strings.Join(w.history, "\n"), cause)
				report = strings.NewReplacer(w.reservationNames...).Replace(report)
			}
		}()
		w.check(w.cluster.configure(configFile(h.config, w.version)))
		w.check(w.cluster.found())
		for i, s := range h.steps {
			w.betweenOperations()
			w.checkViews(i)
			g := h.generator
			g.Rand, w.at = rand.New(rand.NewPCG(s.seed, 0)), s.node%h.nodes
			s.run(w, &g)
		}
		w.betweenOperations()
		auditAll(w, nil)
	})
	return w, report
}

// shrink removes nodes, steps and parts of the config for as long as the history fails for the same
// reason, and returns the last report.
func (h history) shrink(t *testing.T, report string) string {
	accept := func(smaller history) bool {
		_, r := smaller.play(t)
		same := r != "" && brokenLaw(r) == brokenLaw(report)
		if same {
			h, report = smaller, r
		}
		return same
	}
	if h.nodes > 1 {
		single := h
		single.nodes = 1
		accept(single)
	}
	for before := ""; before != fmt.Sprint(len(h.steps), configYAML(h.config)); {
		before = fmt.Sprint(len(h.steps), configYAML(h.config))
		for size := (len(h.steps) + 1) / 2; size > 0; size /= 2 {
			for end := len(h.steps); end > 0; end -= size {
				smaller := h
				smaller.steps = slices.Concat(h.steps[:max(0, end-size)], h.steps[end:])
				accept(smaller)
			}
		}
		for slices.ContainsFunc(simplerConfigs(h.config), func(c model.Config) bool {
			smaller := h
			smaller.config = c
			return accept(smaller)
		}) {
		}
	}
	return report
}

// world is the product and the model while a history is played.
type world struct {
	cluster *cluster
	model   *model.Model
	at      int // the node that gets the current operation
	version int // of the config
	callers []model.Keys
	keyed   []*keyedTake

	earlier  []model.Config        // a stack of the configs that reverts bring back
	balances map[balanceID]balance // the latest reading of each quota

	precision        precision
	history          []string
	reservationNames []string // pairs of an id and its short name in reports
}

// difference is the panic that ends a history.
type difference string

func (w *world) failf(format string, args ...any) { panic(difference(fmt.Sprintf(format, args...))) }

func (w *world) check(err error) {
	if err != nil {
		w.failf("%v", err)
	}
}

func (w *world) node() *member { return w.cluster.members[w.at] }

func (w *world) logf(format string, args ...any) {
	w.history = append(w.history, time.Now().UTC().Format("Jan 2 15:04:05.0 ")+w.node().Config.Node+"  "+fmt.Sprintf(format, args...))
}

func (w *world) nameReservation(id string) {
	name := fmt.Sprint("R", len(w.reservationNames)/2+1)
	w.reservationNames = append(w.reservationNames, id, name)
	w.history[len(w.history)-1] += "  -> " + name
}

func (w *world) sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
	w.model.Advance(time.Now())
}

// betweenOperations is called while all nodes run and reach each other.
func (w *world) betweenOperations() {
	w.settleDown()
	w.expectNoGift()
	w.followChoices()
}

// settleDown waits until the next operation has one correct result: gossip has converged, no
// reservation is about to expire, and no window or block is about to end. All windows end on a full
// second.
func (w *world) settleDown() {
	const guard = 300 * time.Millisecond
	var converge time.Duration
	if len(w.cluster.members) > 1 {
		converge = 3 * w.cluster.config.RoundRegion // a settlement travels to the reservation's owner, and the usage back
	}
	w.sleep(converge)
	for {
		now := time.Now()
		until := now
		if slices.ContainsFunc(w.model.Config.Limits, func(l model.Limit) bool { return l.ResetsBetween(now.Add(-guard), now.Add(guard)) }) {
			until = now.Round(time.Second).Add(guard)
		}
		if w.model.BlockEndsWithin(0) || w.model.OverrideEndsWithin(0) {
			until = now.Add(guard)
		}
		for _, r := range w.model.Reservations {
			if end := r.ExpiredBy.Add(converge); now.After(r.ExpiresFrom.Add(-guard)) && end.After(until) {
				until = end
			}
		}
		if until.Equal(now) {
			return
		}
		w.sleep(until.Sub(now))
	}
}
