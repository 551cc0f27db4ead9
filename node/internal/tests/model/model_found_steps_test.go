package model_test

import (
	"cmp"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// playFound plays a history of one customer, which begins with the first limit. By default it
// starts at noon, together with all windows below a day.
func playFound(t *testing.T, nodes int, limits []model.Limit, play func(s scenario)) {
	t.Helper()
	history{nodes: nodes}.playFound(t, limits, play)
}

func (h history) playFound(t *testing.T, limits []model.Limit, play func(s scenario)) {
	t.Helper()
	for i := range limits {
		if limits[i].Key == nil {
			limits[i].Key = []string{"org"}
		}
	}
	h.config = model.Config{Limits: limits}
	callers := h.generator.callers
	if callers == nil {
		callers = []model.Keys{{"org": "acme", "ip": "203.0.113.7"}}
	}
	h.generator = generator{Rand: rand.New(rand.NewPCG(0, 0)), nodes: h.nodes, config: h.config, callers: callers}
	h.start = cmp.Or(h.start, time.Date(2027, 1, 20, 12, 0, 0, 0, time.UTC))
	h.steps = []step{{run: func(w *world, g *generator) {
		play(scenario{w, g, limits[0].Name, "acme"})
		w.betweenOperations()
		w.compareViews(w.model.Buckets())
	}}}
	if _, report := h.play(t); report != "" {
		t.Error(report)
	}
}

func quota(name string, capacity int64, window, then string) model.Limit {
	return model.Limit{Name: name, Size: model.Size{Capacity: capacity}, Window: window, Then: then}
}

func slidingWindow(capacity int64, window time.Duration) model.Limit {
	return model.Limit{Name: "a", Size: model.Size{Capacity: capacity}, Sliding: window}
}

func tokenBucket(capacity int64, rate model.Rate) model.Limit {
	return model.Limit{Name: "a", Size: model.Size{Capacity: capacity, Rate: rate}}
}

func (s scenario) override(size model.Size, lasts time.Duration) {
	s.change(s.customer(), model.Change{Overrides: map[string]model.Size{s.name: size}, OverridesFor: lasts})
}

// clear resets the key.
func (s scenario) clear() {
	c := s.call(0)
	c.Amounts = nil
	s.httpReset(c)
	s.model.Reset(c.Request)
}

func (s scenario) view() api.Bucket {
	got, _ := s.readBucket(s.model.Lookup(s.call(0).limits[0], s.call(0).Keys))
	return got
}

func (s scenario) wantUsed(want float64) {
	if got := s.view().Used; got != want {
		s.failf("%s has used %v, want %v", s.name, got, want)
	}
}

// wantWait checks the predicted wait for one token, which may be half a second longer than the
// exact one.
func (s scenario) wantWait(want time.Duration) {
	if got := time.Duration(s.view().Next.RetryAfterMS) * time.Millisecond; got < want || got > want+time.Second/2 {
		s.failf("%s says to retry after %v, want %v", s.name, got, want)
	}
}

func (s scenario) wantDenied(cost int64) {
	if d := s.decide(s.httpTake(s.call(cost)), s.call(cost).Request); d.Outcome != model.RateLimited {
		s.failf("a take of %d is %v", cost, d.Outcome)
	}
}

// reload is like edit, but never restarts a node.
func (s scenario) reload(change func(*model.Limit)) {
	cfg := s.edited(change)
	s.model.Reload(cfg)
	s.sleep(100 * time.Millisecond)
	s.betweenOperations()
}

// editWhileStopped is like edit, but always restarts all nodes.
func (s scenario) editWhileStopped(down time.Duration, change func(*model.Limit)) {
	s.stopAll()
	s.model.ReloadAfter(s.edited(change), down)
	s.startAllAfter(down)
}

func (s scenario) edited(change func(*model.Limit)) model.Config {
	cfg := s.model.Config.Clone()
	change(cfg.Limit(s.name))
	s.version++
	s.logf("configure %s", describeEdit(s.model.Config, cfg))
	s.check(s.cluster.configure(configFile(cfg, s.version)))
	return cfg
}

// atEachPhase plays a history in clusters that have run for different times, because short windows
// depend on the phase of the refill clock.
func atEachPhase(t *testing.T, limit model.Limit, play func(s scenario)) {
	t.Helper()
	for down := time.Duration(0); down < 10*time.Second; down += 2500 * time.Millisecond {
		playFound(t, 1, []model.Limit{limit}, func(s scenario) {
			s.stopAll()
			s.startAllAfter(40*24*time.Hour + down) // the refill clock counts only 30 days of it
			s.pause(untilNext(10 * time.Second))
			play(s)
		})
	}
}
