// Package testhook lets package nodetest reach parts of a node that only its listeners expose.
package testhook

// TopUp grants a top-up on a *node.Node, and returns the number of nodes that have confirmed it. Package node sets it.
var TopUp func(node any, limit, key, id string, tokens int64) (copies int, err error)
