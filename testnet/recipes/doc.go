// Package recipes runs the manual's recipes for Gin, Echo and gRPC against a real node. It is a
// module of its own, so that programs that import the client do not depend on these frameworks.
package recipes
