// Package frontends tests that HTTP, Envoy, Redis, the Go API and the middleware make the same
// decisions.
package frontends
