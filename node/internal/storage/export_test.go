package storage

import "io/fs"

func (f *Files) WriteClock(write func(string, []byte, fs.FileMode) error) error {
	return f.writeClock(write)
}

func (f *Files) SaveFiles(write func(string, []byte, fs.FileMode) error) bool {
	return f.saveFiles(write)
}

// IsStalled reports whether a write is pending or has failed. Stalled would round that down to 0.
func (f *Files) IsStalled() bool { return f.since.Load() != nil }
