package api

// Next is the decision that this node would now make on a request for one token from one limit.
type Next struct {
	Allowed      bool   `json:"allowed"`
	Reason       Reason `json:"reason,omitempty"`
	RetryAfterMS int64  `json:"retry_after_ms,omitempty"` // NeverMS if waiting does not help
}

// LockedKey is a key that is locked out of a limit.
type LockedKey struct {
	Limit       string `json:"limit"`
	Key         string `json:"key"`
	LockedForMS int64  `json:"locked_for_ms"`
}
