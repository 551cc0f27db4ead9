// Package core assembles a node from the packages below it, and starts and stops them. assemble.go has
// the order of the parts, and lifecycle.go their goroutines. The listeners, TLS, systemd and the
// reloading of files are in package server.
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
// node/DESIGN.md follows a request through the code, and links to the design of each protocol.
package core
