// Package queues tests waiting for a limit on whole nodes.
package queues
