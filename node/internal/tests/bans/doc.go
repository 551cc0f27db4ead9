// Package bans tests limits with count_when on nodes in virtual time.
package bans
