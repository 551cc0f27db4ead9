// Package testhook gives test harnesses access to the unexported parts of a node.
package testhook

// Parts returns the parts of a *node.Node. Package node sets it, and defines the methods of the
// result in testhook.go.
//
// Callers assert the result to an interface with the methods that they need. A typed result would
// make nodetest import the packages of those parts, whose own tests import nodetest.
var Parts func(node any) any

// NewSeeded is node.New with a seed for the node's writer ID and for the hash of its keys. Those
// decide when it saves, gossips and sweeps, and what it evicts. Each start of a node needs another
// seed. Package node sets it to a func(config.Config, uint64) (*node.Node, error).
var NewSeeded any
