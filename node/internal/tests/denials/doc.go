// Package denials tests the denial log of whole nodes.
package denials
