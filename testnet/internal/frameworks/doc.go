// Package frameworks has only tests. They run the middleware of every language in real
// applications, and play node/client/testdata/middleware.json against each.
//
//	client ──────────────────────┐
//	client ─▶ nginx ─▶ TCP ──────┼─▶ application ─▶ node
//	client ─▶ nginx ─▶ Unix socket
//
// Each client has a loopback address of its own. By default, applications trust only 127.0.0.1,
// from which nginx connects.
//
// An application gets a TCP and a Unix listener as the file descriptors 3 and 4. For each route in
// its last argument, it mounts a router at /NAME with that route's middlewares, the outermost
// first. These have the options of the Python package, except:
//
//	key: "number"   the header X-User as an integer
//	skip: true      skip requests with the header X-Skip
//	on_denied: true respond with 418, and the reason as plain text
//
// If any route has a fallback, as in fallback.json, the client fails open after one second.
// Otherwise it fails closed.
//
// The router responds to every path with the status in the query parameter status, by default 200.
// For status=throw, its handler fails.
//
// TestServedSpellingsAreCounted has applications of its own, with ordinary routes, and sends them
// generated spellings of those routes.
package frameworks
