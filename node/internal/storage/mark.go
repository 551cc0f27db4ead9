package storage

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/openclaw/edge/persist/datafile"
)

// incompleteFile exists from before a node's first snapshot until it has saved the result of a
// completed load. Without it, a node that has saved half of the cluster's data would take that for a
// copy after a restart.
//
// It holds lifecycle.Stored.Former as a decimal number. That tells a node whose store was taken out
// of its config from one that never had a store. Earlier releases left it empty.
const incompleteFile = "snapshots.incomplete"

// readMark reads incompleteFile at the start.
func (s *Service) readMark() {
	path := s.cfg.Settings.DataFile(incompleteFile)
	former, _ := s.SharedStores()
	if _, err := os.Stat(path); err == nil {
		s.isMarked.Store(true)
		text, _ := os.ReadFile(path) // an unreadable file counts as an empty one
		earlier, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 8)
		if err != nil {
			earlier = uint64(storeKV | storeRedis)
		}
		s.former.Store(uint32(earlier))
	}
	s.former.Or(uint32(former))
}

// markIncomplete creates incompleteFile, unless the disk has a copy. It precedes the first snapshot.
func (s *Service) markIncomplete() {
	path := s.cfg.Settings.DataFile(incompleteFile)
	if stored, _ := s.Stored(); !stored.HasCopy && path != "" {
		s.isMarked.Store(true)
		_ = datafile.WriteSynced(path, fmt.Appendln(nil, stored.Former), 0o600) // if the disk fails, the snapshots report that
	}
}

// markComplete removes incompleteFile.
func (s *Service) markComplete() {
	if s.isMarked.Swap(false) {
		_ = os.Remove(s.cfg.Settings.DataFile(incompleteFile)) // if it stays, the next start only waits for its peers
	}
}
