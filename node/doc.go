// Package node runs one node of OpenClaw Edge, either as a standalone server or embedded in a Go
// program. To call a node in another process, use package client instead.
//
// Read a config with [config.Read] or [config.Parse], pass the result of [config.Config.Embedded]
// to [New], and call [Node.Run] or [Node.Start]. Then:
//
//   - [Node.Middleware] limits the requests to an HTTP handler. [Node.DecideRequest] and
//     [Node.Admit] leave the response to the caller.
//   - [Node.Decide] takes tokens from a limit or a group, with named keys and amounts.
//   - [Node.Wait] is Decide after a fair wait in a queue, and [Node.Pause] holds that queue.
//   - [Node.Take] takes tokens from a single limit, and is faster than Decide.
//   - [Node.Reserve] holds an estimated cost, and [Node.Settle] replaces it with the usage.
//   - [Node.Charge], [Node.Credit], [Node.Look] and [Node.Reset] correct and read a key's usage.
//   - [Node.Rate] and [Node.Ranking] are the Rating API.
//   - [Node.Ready], [Node.Metrics] and [Node.Cluster] show the state of the node.
//   - [Node.Snapshot] and [Node.Forget] do what the commands of those names do.
//
// [Node.HasLimit], [Node.SetAPIOpen], [WithCountedPath] and [MemoryLimits] are for servers that embed
// a node, such as the Caddy module.
//
// All calls accept the same keys. For a limit with a composite key, name the values in
// [Request.Keys], or join them with |, after writing % as %25 and | as %7C. A key that has another
// number of parts, such as "acme:ann" for key: [org, user], counts as the first part for blocks and
// exemptions. No plan or erasure applies to it.
//
// The implementation is under internal. README.md in this directory is its map.
package node
