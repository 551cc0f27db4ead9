// Package node runs one node of OpenClaw Edge, either as a standalone server or embedded in a Go program.
//
// # Embedding a node
//
// Read a config with [config.Read] or [config.Parse], and pass the result of [config.Config.Embedded] to [New]. Then use these calls:
//
//   - [Node.Run] runs the node until its context is canceled. New starts nothing, and buckets refill only while Run is running.
//     Quotas, concurrency limits and strict limits are unavailable before that. On a node without gossip, calls wait until Run has loaded
//     the saved usage, for up to 5 s, so a program can use the node right after "go n.Run(ctx)".
//   - [Node.Start] calls Run in a goroutine, and returns when the node has started, or with the error that prevented it.
//   - [Node.Ready] reports whether the node has caught up with its cluster and is ready for traffic.
//   - [Node.Middleware] limits the requests to an HTTP handler. [Node.DecideRequest] and [Node.Admit] leave the response to the caller.
//   - [Node.Decide] takes tokens from a limit or a group, with named keys and amounts.
//   - [Node.Wait] is Decide after a fair wait in a queue, and [Node.Pause] holds that queue.
//   - Take ([limiter.Limiter.Take]) takes tokens from a single limit, and is slightly faster than Decide.
//   - Reserve ([reserve.Reservations.Reserve]) holds an estimated cost, Renew ([reserve.Reservations.Renew]) extends the reservation,
//     and Settle ([reserve.Reservations.Settle]) replaces the estimate with the actual usage. They also acquire and release
//     a slot of a concurrency limit.
//   - Charge ([limiter.Limiter.Charge]) records past usage, even beyond the capacity. Credit ([limiter.Limiter.Credit]) returns tokens.
//   - Look ([limiter.Limiter.Look]) reads a bucket without consuming tokens.
//   - [Node.Reset] and [Node.ResetNamed] clear a key's usage. They fail until Run has loaded the node's data.
//   - [Node.Metrics] returns a collector for the program's Prometheus registry.
//   - [Node.Cluster] lists the members of the cluster, and [Node.Forget] removes an unreachable one.
//
// Call them all on the Node, as in n.Take("uploads", "alice", 1). Those with a name in parentheses are promoted from an embedded field,
// and are documented there. All but Run and Start are safe for concurrent use.
//
// All calls accept the same keys. For a limit with a composite key, name the values in [Request.Keys], or join them with |, after writing
// % as %25 and | as %7C.
// A key that has another number of parts, such as "acme:ann" for key: [org, user], counts as the first part for blocks
// and exemptions. No plan or erasure applies to it.
//
// The other promoted methods, and the embedded fields Limiter, Reservations and Ratings, expose the
// node's internals. They are not stable.
//
// # Implementation
//
// This package assembles the packages below it. It starts and stops them; see lifecycle.go. The listeners, TLS, systemd and the
// reloading of files are in internal/server.
//
//	httpapi, envoy, redis, Go calls      peers      stores
//	  │ requests                           ▲ frames   ▲ segments
//	  ▼                                    ▼          ▼
//	limiter, rating, reserve ◀──▶ replica ◀──▶ gossip, persist
//	  ▲
//	  └── refill: the clock that refills buckets
//
// Each bucket is guarded by the lock of its shard, which is never held across I/O or a channel operation. Ratings are guarded in the same
// way, in a separate table. Reservations share one lock, which is acquired before a shard's lock, so that a reservation and its bucket
// change together. The active limits are one immutable value that is replaced atomically. A take reads the refill clock as one atomic
// integer, and reads the system clock only for a bucket that fills within 160 ms.
//
// DESIGN.md in this directory follows a request through the code, and links to the design of each protocol.
package node
