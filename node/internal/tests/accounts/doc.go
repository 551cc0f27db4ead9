// Package accounts tests plans, blocks, overrides, top-ups and erasures, across restarts, crashes
// and partitions.
package accounts
