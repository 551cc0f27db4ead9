// Package limits tests lockouts, resets, short windows, conditions and strict limits on clusters in
// virtual time.
package limits
