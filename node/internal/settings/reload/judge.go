// Package reload judges a valid config file, and applies it to a running node. A start and a reload
// are judged by the same rule.
//
//	judge.go  the rule, and the last verdict
//	start.go  when a starting node knows enough to apply the rule
//	apply.go  the settings that a reload changes
package reload

import (
	"cmp"
	"log/slog"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/agreement"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/settings/compat"
	"github.com/openclaw/edge/node/internal/settings/mistake"
)

// JudgeConfig holds the dependencies of a Judge.
type JudgeConfig struct {
	Settings    *config.Config // what the node was started with, including its flags
	Limits      *agreement.Agreement
	HasMajority func() bool
	HasAllData  func() bool           // reports false while strict limits have no leader, because a majority may then lack what an empty disk has lost
	Customers   func() map[string]int // returns the number of customers of each plan
	Log         *slog.Logger
	Accepted    prometheus.Gauge // set to 0 while there is a Fault, and otherwise to 1
}

// Judge decides whether the limits of a config file may replace the working ones. The file's own
// compatibility level decides, not the active one.
type Judge struct {
	JudgeConfig
	fault atomic.Pointer[string] // nil: there is none
	start start
}

// NewJudge returns the Judge of a node that has not started yet.
func NewJudge(cfg JudgeConfig) *Judge {
	return &Judge{JudgeConfig: cfg, start: start{caughtUp: make(chan struct{})}}
}

// Fault returns why the config file was rejected, at the start or by the last reload, or "".
func (j *Judge) Fault() string {
	if fault := j.fault.Load(); fault != nil {
		return *fault
	}
	return ""
}

// Record stores the result of a reload, and reports whether it differs from the previous one.
func (j *Judge) Record(err error) (isNew bool) {
	before := j.Fault()
	if err == nil {
		j.fault.Store(nil)
		j.Accepted.Set(1)
	} else {
		j.fault.Store(new(err.Error()))
		j.Accepted.Set(0)
	}
	return before != j.Fault()
}

// rule returns what the limits of a file are checked for.
func rule(c *config.Config) []mistake.Mistake {
	if !compat.RemovedPlan.RejectedAt(c.CompatibilityLevel) {
		return c.Mistakes
	}
	return append([]mistake.Mistake{mistake.RemovedPlanInUse(nameOf(c))}, c.Mistakes...)
}

func nameOf(c *config.Config) string { return cmp.Or(c.File, "Config.Limits") }

// check returns the limits of a reloaded file, or the mistakes for which it is rejected.
func (j *Judge) check(c *config.Config, force bool) (agreement.File, error) {
	file := agreement.File{Limits: c.Limits, Version: c.LimitsVersion, Mistakes: rule(c)}
	if !force && len(j.Limits.View().Members) > 1 && c.LimitsVersion <= j.Limits.Newest().Edition.Version() {
		file.Mistakes = c.Mistakes // an outdated file removes no plan, and its gossip settings must still apply
	}
	if err := j.checkWithoutMajority(file); err != nil {
		return file, err
	}
	return file, j.Limits.CheckMistakes(file)
}

// checkWithoutMajority judges the mistakes of a file as if every plan had customers, unless this
// node has a majority. The other side of a partition may have assigned any plan.
func (j *Judge) checkWithoutMajority(file agreement.File) error {
	if len(file.Mistakes) == 0 || j.HasMajority() && j.HasAllData() {
		return nil
	}
	set, err := crdt.NewSet(0, file.Version, file.Limits)
	if err != nil {
		return err
	}
	return mistake.Check(file.Mistakes, mistake.Working{Set: j.Limits.InForce()}, set)
}
