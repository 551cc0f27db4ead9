// Package model is a reference rate limiter for tests. It is written from the documentation, imports nothing of the product,
// and prefers obvious code to fast code. One Model stands for a whole cluster whose nodes have converged.
//
//	config.go        limits, groups and plans
//	windows.go       when windows end, and what carries over
//	conditions.go    when and unless
//	keys.go          how keys are normalized, and which are exempt
//	model.go         the state, and how it changes with time
//	customers.go     plans, blocks, overrides and erasures
//	expiry.go        overrides that end
//	edits.go         reloads, and the data that they set aside
//	grants.go        top-ups
//	decide.go        the decision order, and what a decision takes and counts
//	adjust.go        charges, credits and the bound on debts
//	lockout.go       lockouts, resets and Retry-After
//	steps.go         lockouts that get longer
//	reservations.go  reserve, renew, settle and expiry
//	restores.go      backups of another cluster
//
// The model is exact, except in these cases where the product promises only bounds:
//
//   - The refill clock advances in ticks, so a partly refilled bucket is known only to within Tolerance.
//   - A window that is shorter than a minute may end once too few or too many times around a restart or a partition.
//   - After such a window is shortened, resets may be skipped for the length of the former one.
//   - With on_partition: open, the other sides of a long partition may have refilled a bucket, too.
//   - A token bucket that comes back from an edit with another size or clock may have refilled by any amount.
//   - The end of a lockout is known only to within about a second.
//   - Some buckets are Unknown, such as those that may have been evicted at max_buckets.
//
// A verdict that depends on any of these is Unsure, and the model follows the product. Blocks, exemptions and costs above
// the capacity are never unsure.
//
// The tests that compare it with real nodes are in node/internal/tests/model.
package model
