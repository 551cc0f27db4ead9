package api

import "github.com/openclaw/edge/node/internal/request/key"

// Redact prepares invalid input for an error message, by shortening the words that look like secret
// keys. It is for use within this module.
func Redact(input string) string { return key.Redact(input) }
