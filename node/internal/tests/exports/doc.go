// Package exports tests that an export or a backup has all data, or says what it lacks.
package exports
