// Package node is one node of OpenClaw Edge. It puts the packages below it together: starts and stops them, binds the
// listeners, reads the config again when it changes, and says whether the node is ready.
//
//	httpapi, envoy                       peers                 stores
//	  │ Take, Credit, Look                 ▲ frames              ▲ segments
//	  ▼                                    ▼                     ▼
//	limiter, rating, reserve ◀──────▶ replica ◀──▶ gossip, persist
//	  ▲
//	  └── R ── refill: the clock that buckets are refilled by
//
// Who owns what. A bucket belongs to its shard's lock, which is never held across I/O or a
// channel. So does a rating, in a table of its own. Reservations have one lock, taken before a
// shard's, as bucket and account change together. The limits in force are one immutable value,
// swapped as one. A take sees of the refill clock one atomic integer, and no system clock.
// Run starts everything, and its comment lists the parts. New starts nothing.
//
// A server may run a node in its own process: see [Node.Middleware] and its example.
//
// DESIGN.md beside this file follows a request through the code, and gives the reason for each replication rule.
package node
