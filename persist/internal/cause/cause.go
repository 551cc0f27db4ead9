// Package cause names the errors of stores that package snapshot treats differently from a failure.
// Stores wrap them in a persist.Error.
package cause

import "errors"

// ErrLoading means that the server is running, and will answer once it has read its own data.
var ErrLoading = errors.New("the server is still loading its data; no action is needed")

// ErrNotJoined means that no call was made, so it says nothing about the health of the store.
var ErrNotJoined = errors.New("not called yet, because this node has not joined its cluster, whose members share the API requests")
