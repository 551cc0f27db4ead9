// Package cluster tests what nodes do together: limit versions, membership, refill ticks, ratings
// and replication under load.
package cluster
