package server

import (
	"os"
	"slices"
	"time"
)

// pollEvery is the interval at which the watched files are polled. A change is reported after one
// to two intervals.
const pollEvery = 250 * time.Millisecond

// filePoller finds the changes that raise no event in a file's directory: behind symbolic links, in
// a directory that was replaced, or on a mount. Each poll resolves the whole path again, so there
// are no watches to keep in step with the links.
type filePoller struct {
	paths      []string
	last       []os.FileInfo // nil for a missing file
	isChanging bool          // the last poll found a change
}

func newFilePoller(paths []string) filePoller {
	return filePoller{paths: paths, last: statAll(paths)}
}

// poll reports whether a file has changed and all files have then stayed the same for one interval.
// The delay avoids loading a half-written file, which may happen to be valid.
func (p *filePoller) poll() bool {
	now := statAll(p.paths)
	wasChanging := p.isChanging
	p.isChanging = !slices.EqualFunc(p.last, now, isUnchanged)
	p.last = now
	return wasChanging && !p.isChanging
}

func statAll(paths []string) []os.FileInfo {
	all := make([]os.FileInfo, len(paths))
	for i, path := range paths {
		all[i], _ = os.Stat(path) // the reload reports the error
	}
	return all
}

func isUnchanged(a, b os.FileInfo) bool {
	if a == nil || b == nil {
		return a == b
	}
	sameContent := a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
	return sameContent && os.SameFile(a, b) && a.Mode() == b.Mode()
}
