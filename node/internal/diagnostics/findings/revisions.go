package findings

import (
	"fmt"
	"strconv"
	"strings"
)

// A Revision identifies the files that a member has loaded from a directory of init. The zero value
// is that of a member which reports none.
type Revision struct {
	directory string
	number    int
	digest    string
}

// ParseRevision parses ID/NUMBER/DIGEST, and returns the zero value for any other text.
func ParseRevision(text string) Revision {
	if parts := strings.Split(text, "/"); len(parts) == 3 {
		if number, err := strconv.Atoi(parts[1]); err == nil {
			return Revision{parts[0], number, parts[2]}
		}
	}
	return Revision{}
}

// checkRevisions reports the members that lack the newest revision of their directory.
func (d *diagnosis) checkRevisions() {
	newest := map[string]*Member{}
	for i := range d.Members {
		m := &d.Members[i]
		if other := newest[m.Revision.directory]; m.isAlive() && (other == nil || m.Revision.number > other.Revision.number) {
			newest[m.Revision.directory] = m
		}
	}
	behind := d.where(func(m *Member) bool { return m.isAlive() && m.Revision != newest[m.Revision.directory].Revision })
	if len(behind) == 0 {
		return
	}
	latest := newest[d.member(behind[0]).Revision.directory]
	d.add(finding{
		id: "revision_differs", severity: warning, nodes: behind,
		problem: fmt.Sprintf("revision %d of init's directory runs on %s, but not on %s, where tokens, keys or settings may be outdated",
			latest.Revision.number, latest.Node, list(behind)),
		action: "run deploy.sh in that directory",
	})
}
