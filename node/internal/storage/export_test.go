package storage

// NewState returns the snapshot.State of a Service that has no stores.
func NewState(cfg Config) *state { return newState(New(cfg)) }
