// Package judge holds what a cluster did against one ideal token bucket per key.
//
//	every take, refill clocks, final buckets ───────────▶ Observed ──▶ Of ──▶ Verdict: breaches of the laws, by name
//	events, what metrics show, what agrees after a heal     └─────▶ Tallies, ShownAfter, Heals: what pages and reports show
//
// The laws are the guarantees of the manual (concepts.md):
//
//	bounded     no bucket is ever overdrawn beyond (nodes−1)·(capacity + rate·delay), and what cuts and crashes add
//	authorised  all sides of the network together never refill more than the time that passed
//	awake       when everybody hears everybody, the refill clocks run at real time
//	conserved   what the takers admitted is what the slots of their writers say, to the token
//	converged   when all is quiet, all nodes show the same slots and the same level
//	lawful      what one ideal bucket would admit is admitted
//
// Laws that cannot fail prove nothing: each condemns histories made by hand, and lines of ours made
// wrong (testnet/sim/breakages_test.go).
package judge
