// Package webhooks tests usage webhooks on whole nodes, in virtual time.
package webhooks
