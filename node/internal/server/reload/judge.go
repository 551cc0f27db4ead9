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

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limit/agreement"
)

// JudgeConfig holds the dependencies of a Judge.
type JudgeConfig struct {
	Settings    *config.Config // what the node was started with, including its flags
	Limits      *agreement.Agreement
	HasMajority func() bool
	HasAllData  func() bool // reports false while strict limits have no leader, because a majority may then lack what an empty disk has lost
	Log         *slog.Logger
	Accepted    prometheus.Gauge // set to 0 while there is a Fault, and otherwise to 1
}

// Judge decides whether the limits of a config file may replace the working ones.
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

// fileOf returns the settings of a config that package agreement judges.
func fileOf(c *config.Config) agreement.File {
	return agreement.File{Name: cmp.Or(c.File, "Config.Limits"), Limits: c.Limits, Version: c.LimitsVersion, Discard: c.Discard}
}
