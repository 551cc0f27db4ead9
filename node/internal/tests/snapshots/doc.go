// Package snapshots plays random histories on whole nodes in virtual time, and checks what their
// stores would restore.
package snapshots
