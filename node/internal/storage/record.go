package storage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/datafile"
)

// RecordFile holds a savedRecord in JSON. A loss is written at once, because a new journal or
// snapshot hides it. The rest is written after a snapshot that has the data in question.
const RecordFile = "snapshots.record"

// savedRecord is what exports have to know about the disk's copy, and the snapshots do not tell.
type savedRecord struct {
	LostAt     time.Time `json:"lost_at,omitzero"`      // see Service.LostAt
	Replaced   []string  `json:"replaced,omitempty"`    // the unusable values of losses that have ended; they stay in their stores
	HandedOver []uint64  `json:"handed_over,omitempty"` // the stopped runs of which the copy has all changes
}

// record is the present savedRecord.
type record struct {
	mu         sync.Mutex  // guards the rest
	saved      savedRecord // the file
	startedAt  time.Time
	olderLoss  time.Time // of an earlier run or of a peer; zero if there is none
	replaced   []string  // as in savedRecord
	unusable   []string  // the values that this run has found, without those in replaced
	handedOver []uint64  // from the file and from peers; gossip has the others

	onDisk, inStore bool // where this run has found a loss that has not ended
}

// readRecord reads RecordFile at the start. A damaged one may have had a loss.
func (s *Service) readRecord() {
	var saved savedRecord
	text, err := os.ReadFile(s.cfg.Settings.DataFile(RecordFile))
	isDamaged := err == nil && json.Unmarshal(text, &saved) != nil
	r := &s.record
	r.mu.Lock()
	defer r.mu.Unlock()
	r.startedAt = time.Now()
	if isDamaged {
		saved = savedRecord{LostAt: r.startedAt}
	}
	r.saved = saved
	r.olderLoss, r.replaced = saved.LostAt, saved.Replaced
}

// noteUnusable implements snapshot.Config.Unusable.
func (s *Service) noteUnusable(isLocal bool, v persist.Value) {
	s.noteLoss(isLocal, fmt.Sprintf("%s-%016x", asideName(v.Key), xxhash.Sum64(v.Data)))
}

// noteLoss records that the disk or a shared store lacks data. value names an unusable value, or is "".
func (s *Service) noteLoss(onDisk bool, value string) {
	r := &s.record
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Contains(r.replaced, value) {
		return
	}
	if value != "" {
		r.unusable = append(r.unusable, value)
	}
	r.onDisk = r.onDisk || onDisk
	r.inStore = r.inStore || !onDisk
}

// LostAt returns the time of the start that found stored data damaged or missing, or zero if
// nothing is lost, or it has been replaced. The disk and the shared stores replace each other's
// loss, but only in the run that has found it, because its snapshots pass the loss on.
func (s *Service) LostAt() time.Time { return s.lostAt(!s.Restoring()) }

func (s *Service) lostAt(isRestored bool) time.Time {
	r := &s.record
	r.mu.Lock()
	older, isFound := r.olderLoss, r.onDisk || r.inStore
	r.mu.Unlock()
	if !isFound || !older.IsZero() {
		return older
	}
	stored, _ := s.Stored()
	isShared := func(store persist.StoreStats) bool { return !s.isOwn(store.Name) && store.Joined > 0 }
	hasSharedCopy := stored.Unread == "" && slices.ContainsFunc(s.Stats().Stores, isShared)
	r.mu.Lock()
	defer r.mu.Unlock()
	storeReplaces := !r.inStore && hasSharedCopy
	diskReplaces := !r.onDisk && stored.HasCopy
	if isRestored && (storeReplaces || diskReplaces) {
		r.endLoss()
		return time.Time{}
	}
	return r.startedAt
}

// InheritLoss records the loss of a member from which this node has its data.
func (s *Service) InheritLoss(at time.Time) {
	s.record.mu.Lock()
	defer s.record.mu.Unlock()
	s.record.olderLoss = at
}

// EndLoss declares that the node's data needs nothing of what was lost. The log gets the reason.
func (s *Service) EndLoss(reason string) {
	if s.LostAt().IsZero() {
		return
	}
	s.cfg.Logger.Warn("damaged or missing data no longer makes exports fail", "part", "persist", "reason", reason)
	s.record.mu.Lock()
	defer s.record.mu.Unlock()
	s.record.endLoss()
}

// maxReplaced bounds savedRecord.Replaced, of which the newest are kept.
const maxReplaced = 4096

func (r *record) endLoss() {
	r.replaced = slices.Concat(r.replaced, r.unusable)
	r.replaced = r.replaced[max(0, len(r.replaced)-maxReplaced):]
	r.olderLoss, r.unusable = time.Time{}, nil
	r.onDisk, r.inStore = false, false
}

// HasHandedOver reports whether a member's run has stopped, and this node has all its changes.
func (s *Service) HasHandedOver(m gossip.Member) bool {
	r := &s.record
	r.mu.Lock()
	defer r.mu.Unlock()
	return m.HasHandedOver || slices.Contains(r.handedOver, m.Writer)
}

// NoteHandedOver makes HasHandedOver true.
func (s *Service) NoteHandedOver(m gossip.Member) {
	r, v := &s.record, s.cfg.Gossip.View()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.handedOver = slices.DeleteFunc(append(r.handedOver, m.Writer), func(writer uint64) bool {
		_, isMember := peerapi.MemberByWriter(v, writer)
		return !isMember
	})
}

// restoreHandovers follows the restore. The handovers in the file count if the disk is intact.
func (s *Service) restoreHandovers() {
	stored, _ := s.Stored()
	r := &s.record
	r.mu.Lock()
	defer r.mu.Unlock()
	if stored.HasCopy && !r.onDisk {
		r.handedOver = append(r.handedOver, r.saved.HandedOver...)
	}
}

// checkpointRecord precedes a snapshot. Its result is called when that has been stored.
func (s *Service) checkpointRecord() (saved func()) {
	next := savedRecord{LostAt: s.LostAt()}
	for _, m := range s.cfg.Gossip.View().Members {
		if s.HasHandedOver(m) {
			next.HandedOver = append(next.HandedOver, m.Writer)
		}
	}
	s.record.mu.Lock()
	next.Replaced = s.record.replaced
	s.record.mu.Unlock()
	s.saveLoss(next.LostAt)
	return func() { s.writeRecord(next) }
}

// saveLoss adds a loss to RecordFile, unless the time is zero.
func (s *Service) saveLoss(at time.Time) {
	if at.IsZero() {
		return
	}
	s.record.mu.Lock()
	next := s.record.saved
	s.record.mu.Unlock()
	next.LostAt = at
	s.writeRecord(next)
}

// writeRecord replaces RecordFile if it differs. After a failure, the next snapshot tries again.
func (s *Service) writeRecord(next savedRecord) {
	r, path := &s.record, s.cfg.Settings.DataFile(RecordFile)
	r.mu.Lock()
	saved := r.saved
	r.mu.Unlock()
	old, oldErr := json.Marshal(saved)
	text, err := json.Marshal(next)
	if oldErr != nil || err != nil {
		return
	}
	if path == "" || bytes.Equal(old, text) || datafile.WriteSynced(path, append(text, '\n'), 0o600) != nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.saved = next
}
