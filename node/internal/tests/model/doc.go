// Package model is a reference rate limiter for tests. It is written from the documentation,
// imports nothing of the product (the real implementation), and prefers obvious code to fast code.
// One Model stands for a whole cluster whose nodes have converged.
//
//	config.go           limits, groups and plans
//	windows.go          when windows end, and what carries over
//	sliding.go          sliding windows
//	conditions.go       when and unless
//	bans.go             count_when
//	keys.go             how keys are normalized, and which are exempt
//	model.go            the state, and how it changes with time
//	customers.go        plans, blocks, overrides and erasures
//	expiry.go           overrides that end
//	edits.go            reloads, and the data that they set aside
//	stranded.go         settlements of reservations whose limit was changed or removed
//	window_takeover.go  usage that moves between windows that start in the same minute
//	grants.go           top-ups
//	decide.go           the decision order, and what a decision takes and counts
//	adjust.go           charges, credits and the bound on debts
//	lockout.go          lockouts and resets
//	lockout_steps.go    lockouts that get longer
//	reservations.go     reserve, renew, settle and expiry
//	idempotency.go      takes, refunds and resets with idempotency keys
//	chains.go           spending chains
//	restores.go         backups of another cluster
//	retryafter.go       Retry-After
//	eviction.go         max_buckets and overflow buckets
//	limitations.go      all tolerances, with the documentation that permits each
//	resume.go           how the model becomes exact again after a tolerance
//	coverage.go         counts of the situations that a history has reached
//
// The model is exact, except where a Limitation gives a bucket a Margin or makes it Unknown. A
// verdict that depends on that is Unsure, and the model follows the product. Blocks, exemptions and
// costs above the capacity are never unsure.
//
// The tests in this directory compare it with real nodes. They run histories, which are generated
// sequences of operations. Start with model_test.go.
package model
