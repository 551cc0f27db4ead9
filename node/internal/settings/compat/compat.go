// Package compat lists what each compatibility level rejects. Other packages ask for a rule by
// name, and do not compare levels.
package compat

import "sync/atomic"

// Rule is something that earlier releases accept, but that is usually a mistake. Its value is the
// lowest level that rejects it.
type Rule int

// Latest is the highest level.
const Latest = 2

// What a released level accepts stays accepted, so a new rule needs a new level.
const (
	IgnoredValue     Rule = 2 // a mistaken value in the config file, which would be ignored
	HostBits         Rule = 2 // a network with bits beyond its prefix
	NoAudience       Rule = 2 // jwt.jwks_url without audience
	ImpossibleIssuer Rule = 2 // a jwt.issuer that no token has
	RemovedPlan      Rule = 2 // a file that removes a plan with customers
	ReusedVersion    Rule = 2 // a start with changed limits under the cluster's version
	AllowanceTopUp   Rule = 2 // a top-up of a lifetime quota that has an allowance
	PrepaidReset     Rule = 2 // a reset of a prepaid balance by its name
	ResetKeyInHeader Rule = 2 // a reset of a quota with its idempotency key only in the header
	RestoreOverData  Rule = 2 // a restore without merge into a cluster that has usage or customers
)

// RejectedAt reports whether a level, such as that of a config file, enforces the rule.
func (r Rule) RejectedAt(level int) bool { return level >= int(r) }

// Level is the active level of a node. Its zero value rejects nothing. It is safe for concurrent use.
type Level struct{ number atomic.Int64 }

// Set activates a level.
func (l *Level) Set(level int) { l.number.Store(int64(min(level, Latest))) }

// Get returns the level. 0 means 1.
func (l *Level) Get() int { return int(l.number.Load()) }

// Rejects reports whether the active level enforces a rule.
func (l *Level) Rejects(r Rule) bool { return r.RejectedAt(l.Get()) }
