// Package reservations tests that reservations, settlements and refunds count exactly once, across
// crashes and partitions.
package reservations
