package storage

import "io/fs"

// NewState returns the snapshot.State of a Service that has no stores.
func NewState(cfg Config) *state { return newState(New(cfg)) }

func (f *Files) WriteClock(write func(string, []byte, fs.FileMode) error) error {
	return f.writeClock(write)
}

func (f *Files) SaveFiles(write func(string, []byte, fs.FileMode) error) bool {
	return f.saveFiles(write)
}

// IsStalled reports whether a write is pending or has failed. Stalled would round that down to 0.
func (f *Files) IsStalled() bool { return f.since.Load() != nil }
