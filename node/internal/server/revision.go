package server

import (
	"fmt"
	"path/filepath"
	"regexp"

	"github.com/openclaw/edge/persist/datafile"
)

// openclaw-edge init writes this file beside the config: its directory's ID, a number that rises
// with each change, and a digest. It is no setting, because earlier releases reject unknown ones.
const revisionFile = "init.revision"

var revisionText = regexp.MustCompile(`^([0-9a-f]{16}) (\d{1,9}) ([0-9a-f]{8})\s*$`)

// readRevision records that the node runs with the files that are now beside its config.
func (r *reloader) readRevision() {
	text, _ := datafile.Read(filepath.Join(filepath.Dir(r.file), revisionFile), 100) // most nodes have none
	revision := ""
	if m := revisionText.FindSubmatch(text); m != nil {
		revision = fmt.Sprintf("%s/%s/%s", m[1], m[2], m[3])
	}
	r.report.revision.Store(&revision)
}

// Revision returns the revision of init's directory that the node has loaded, as ID/NUMBER/DIGEST,
// or "" if it has none.
func (s *Server) Revision() string {
	if revision := s.report.revision.Load(); revision != nil {
		return *revision
	}
	return ""
}
