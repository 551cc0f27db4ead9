// Package sliding tests sliding windows on whole nodes, in virtual time.
package sliding
