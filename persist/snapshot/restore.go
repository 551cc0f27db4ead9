package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

const (
	rereadFor    = 120 * time.Second // stores with a lag are reread for this long after the start, or for the lag plus rereadMargin if that is longer
	rereadMargin = 30 * time.Second
	rereadEvery  = 15 * time.Second
	rereadLater  = 2 * time.Minute // replaces rereadEvery once rereadFor and rereadMargin have passed; see rereadAfter
	never        = 10000 * time.Hour
	logEvery     = time.Second // interval between log messages about the progress of a restore
)

// Restore reads all stores at the same time, and joins everything into the State. It returns when
// all have been read, or ctx has ended. The error names the stores that were not read completely.
// Run reads these again, and also stores that may have shown old values. Call it once, before Run.
func (m *Manager) Restore(ctx context.Context) (persist.Restored, error) {
	return m.restore(ctx, func(r role) error { return m.readStore(ctx, r, func() {}) })
}

func (m *Manager) restore(ctx context.Context, read func(role) error) (persist.Restored, error) {
	if err := m.acquire(ctx); err != nil {
		return persist.Restored{}, fmt.Errorf("persist: restore: %w", err)
	}
	defer m.release()
	m.started = time.Now()
	m.loggedAt = m.started
	var reading sync.WaitGroup
	var failed [roles]error
	for r := range roles {
		if m.targets[r] != nil {
			reading.Go(func() { failed[r] = read(r) })
		}
	}
	reading.Wait()
	m.nextReread = time.Now().Add(rereadEvery)
	err := errors.Join(failed[:]...)
	found := m.Stats().Restored
	if found.Segments > 0 {
		m.log.Info("persist: state restored", "newest", found.Newest, "bytes", found.Bytes,
			"unusable", found.SetAside, "took", time.Since(m.started).Round(time.Millisecond))
	} else if err == nil {
		m.log.Debug("persist: no stored state to restore")
	}
	if err != nil {
		m.log.Warn("persist: restore is incomplete; continuing in the background", "error", err)
	}
	return found, err
}

// reread reads again the stores that may not have returned their newest values yet.
func (m *Manager) reread(ctx context.Context) {
	next := time.Now().Add(never)
	for r := range roles {
		t := m.targets[r]
		if t == nil || t.readFully {
			continue
		}
		if !time.Now().Before(t.nextRead) {
			_ = m.readStore(ctx, r, func() { m.makeWay(ctx, r) }) // after a failure, readFully stays false
			t.nextRead = time.Now().Add(m.rereadAfter(t))
		}
		if !t.readFully && t.nextRead.Before(next) {
			next = t.nextRead
		}
	}
	m.nextReread = next
}

// rereadAfter returns the pause before a store is read again. The pause is short at first, and
// grows to rereadLater. It stays short for a store that has never been read, because strict limits
// may be waiting for its data. That exception does not apply to a store with a lag, such as KV,
// whose calls are rate limited.
func (m *Manager) rereadAfter(t *target) time.Duration {
	if time.Since(m.started) < rereadFor+rereadMargin || !t.wasRead && t.store.Lag() == 0 {
		return rereadEvery
	}
	return m.about(rereadLater)
}

// makeWay is called repeatedly while a store is being reread, which can take minutes with KV's call
// budget. It lets a waiting Snapshot run, and then runs a save if one is due. It does nothing for
// the disk, which is read quickly.
func (m *Manager) makeWay(ctx context.Context, r role) {
	if r == disk || ctx.Err() != nil {
		return
	}
	m.release()
	<-m.token // reacquire the lock; this wait need not watch ctx, because a Snapshot that holds the lock ends with its own context
	if now := time.Now(); !now.Before(m.nextSave) {
		ctx = m.dueAt(ctx, m.nextSave)
		m.nextSave = now.Add(m.about(m.cfg.Every))
		_ = m.save(ctx, false)
	}
}

// readStore merges the values of other writers in a store into the State. It skips the writers for
// which Config.Heard is true, and values that were already merged. It runs the callback named
// between once after the listing, and again after each value.
func (m *Manager) readStore(ctx context.Context, r role, between func()) error {
	t, begin := m.targets[r], time.Now()
	listed, err := m.list(ctx, r)
	if err == nil {
		m.noteListed(t, listed)
		between()
		err = m.fetch(ctx, r, listed, func(e persist.Entry) bool {
			_, k, err := m.parse(e.Key)
			return err != nil || !m.isOwn(k) && !m.cfg.Heard(k.Node, k.Writer)
		}, between)
	}
	if err == nil {
		m.reportGaps(r, listed, begin)
		m.noteWriters(r, listed)
		m.updateStats(func(*persist.Stats) { t.wasRead = true })
	}
	lag := t.store.Lag()
	if err == nil && (lag == 0 || begin.Sub(m.started) >= max(rereadFor, lag+rereadMargin)) {
		t.readFully = true
	}
	return err
}

// list returns the keys of all segments. A store with a lag, such as KV, limits its calls and
// belongs to the cluster, so one call lists the beginning that the prefixes share. Other stores may
// hold many unrelated keys.
func (m *Manager) list(ctx context.Context, r role) (all []persist.Entry, err error) {
	var prefixes []string
	for _, spec := range m.cfg.Segments {
		if !slices.Contains(prefixes, spec.Prefix+":") {
			prefixes = append(prefixes, spec.Prefix+":")
		}
	}
	asked := prefixes
	if shared := commonPrefix(prefixes); shared != "" && m.targets[r].store.Lag() > 0 {
		asked = []string{shared}
	}
	for _, prefix := range asked {
		err = m.call(ctx, r, "list", func(ctx context.Context, s persist.Store) error {
			some, err := s.List(ctx, prefix)
			all = append(all, some...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(all, func(e persist.Entry) bool { // a later release may have more prefixes
		return !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(e.Key, prefix) })
	}), nil
}

func commonPrefix(texts []string) (prefix string) {
	for i, text := range texts {
		if i == 0 {
			prefix = text
		}
		for !strings.HasPrefix(text, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return prefix
}

// fetch reads the chosen keys of a listing and merges their values into the State. After each
// value, it runs the callback named between.
//
// A store with a lag may return an older base than it has listed, or none. The deltas that the
// listed version would hide are then needed after all. So fetch reads those in a second call, and
// holds the old base back until then, because a chain is joined newest first.
func (m *Manager) fetch(ctx context.Context, r role, listed []persist.Entry, chosen func(persist.Entry) bool, between func()) error {
	first := m.planReading(r, listed, chosen)
	held, err := m.get(ctx, r, first, between)
	if err != nil {
		return err
	}
	seen := slices.Clone(listed)
	for i, e := range seen {
		if l, isInChain := first.chains[e.Key]; isInChain && l.wanted == 0 && !m.isJoined(r, e) {
			seen[i].Version = max(1, sequenceOf(held[e.Key])) // 1 hides no delta, and is not mistaken for an unknown version
		}
	}
	if !slices.Equal(seen, listed) {
		second := m.planReading(r, seen, chosen)
		second.keys = slices.DeleteFunc(second.keys, func(e persist.Entry) bool { return second.chains[e.Key].wanted == 0 })
		if _, err := m.get(ctx, r, second, between); err != nil {
			return err
		}
	}
	for key, v := range held {
		if l := first.chains[key]; l.wanted == 0 { // an old value under the key of a delta is a retired delta
			m.join(r, v, l)
		}
	}
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	clear(m.targets[r].joiners)
	return nil
}

// get reads the keys of a plan and joins their values. It returns the values of chains that are
// older than listed instead.
func (m *Manager) get(ctx context.Context, r role, plan reading, between func()) (old map[string]persist.Value, err error) {
	if len(plan.keys) == 0 {
		return nil, nil
	}
	old = map[string]persist.Value{}
	return old, m.call(ctx, r, "get", func(ctx context.Context, s persist.Store) error {
		return s.Get(ctx, plan.keys, func(v persist.Value) error {
			l := plan.chains[v.Key]
			if sequence := sequenceOf(v); sequence != 0 && sequence < l.listed {
				old[v.Key] = persist.Value{Key: v.Key, Version: v.Version, Data: bytes.Clone(v.Data)}
			} else {
				m.join(r, v, l)
			}
			m.noteRead(m.targets[r], v.Key)
			between()
			return ctx.Err()
		})
	})
}

// sequenceOf returns the sequence number in a value, or 0 if it cannot be decoded.
func sequenceOf(v persist.Value) uint64 {
	s, err := segment.Decode(v.Data)
	if err != nil {
		return 0
	}
	return s.Sequence
}

// join merges a stored value into the State. If the value is unusable, it is logged and passed to
// Config.SetAside instead. l is zero unless the value belongs to a chain.
func (m *Manager) join(r role, v persist.Value, l link) {
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	t := m.targets[r]
	f := t.getOrCreate(v.Key)
	i, s, reason, err := m.open(v)
	var note []byte
	if err == nil {
		reason = "refused"
		if m.cfg.Segments[i].Retired.isRedundant(s) {
			s.Payload = nil
		}
		if l.chain.family != nil {
			note, err = m.joinLink(r, l, s)
		} else {
			err = m.cfg.State.Join(s)
		}
	}
	f.unusable, f.damaged = err != nil, reason == "damaged"
	if f.unusable {
		f.version, f.segments = v.Version, math.MaxUint64
		m.log.Warn("persist: skipped an unusable segment", "store", t.store.Name(), "key", v.Key,
			"bytes", len(v.Data), "reason", reason, "error", err)
		m.cfg.SetAside(v.Key, v.Data, err)
		if isOurs := reason != "key" && reason != "cluster"; isOurs && !t.wasRead && m.cfg.Unusable != nil {
			m.cfg.Unusable(m.isLocal(r), v)
		}
		m.updateStats(func(st *persist.Stats) {
			st.SetAside[reason]++
			st.Restored.SetAside++
		})
		return
	}
	if f.version != s.Sequence {
		f.segments = 0
	}
	f.version, f.joinedAt = s.Sequence, m.sequence
	f.written, f.note = s.Time, decodeNote(note)
	f.segments |= l.wanted
	f.hasItems = len(s.Payload) > 0
	if s.Time.After(m.startedByWall()) { // its writer is alive after all
		delete(m.forgotten, s.Writer)
	}
	m.countJoined(r, s, len(v.Data), !m.segments[i].found)
	m.segments[i].found = true
}

// open decodes a value, and checks that it belongs under its key. If the value is unusable, reason
// is the label to count it under in the statistics.
func (m *Manager) open(v persist.Value) (i int, s *segment.Segment, reason string, err error) {
	i, k, err := m.parse(v.Key)
	if err != nil {
		return 0, nil, "key", err
	}
	switch s, err = segment.Decode(v.Data); {
	case errors.Is(err, segment.ErrNewer):
		return 0, nil, "newer", err
	case err != nil:
		return 0, nil, "damaged", err
	case s.Cluster != m.cfg.Cluster:
		return 0, nil, "cluster", fmt.Errorf("persist: segment belongs to cluster %q, not %q; give each cluster its own namespace or database",
			s.Cluster, m.cfg.Cluster)
	case s.Key(k.Prefix) != k:
		return 0, nil, "key", fmt.Errorf("persist: the value at key %q was written for key %q", v.Key, s.Key(k.Prefix))
	}
	return i, s, "", nil
}

// countJoined counts a value that was merged into the State, and logs the progress. The parameter
// first is true for the first value of a segment.
func (m *Manager) countJoined(r role, s *segment.Segment, bytes int, first bool) {
	var found persist.Restored
	m.updateStats(func(st *persist.Stats) {
		m.targets[r].stats.Joined++
		f := &st.Restored
		f.Values++
		if first {
			f.Segments++
		}
		f.Bytes += int64(bytes)
		if s.Time.After(f.Newest) {
			f.Newest = s.Time
		}
		found = *f
	})
	if now := time.Now(); now.Sub(m.loggedAt) >= logEvery && now.Sub(m.started) < rereadFor {
		m.loggedAt = now
		m.log.Info(fmt.Sprintf("persist: restore: %d of %d segments, %d values, %d bytes", found.Segments, len(m.segments), found.Values, found.Bytes))
	}
}

// parse parses a key, and returns the number of its segment.
func (m *Manager) parse(key string) (int, segment.Key, error) {
	k, err := segment.ParseKey(key)
	if err != nil {
		return 0, k, err
	}
	i, ok := m.index[[2]string{k.Prefix, k.Segment}]
	if !ok {
		return 0, k, fmt.Errorf("persist: key %q: this version does not support segment %s of %s", key, k.Segment, k.Prefix)
	}
	return i, k, nil
}

// isOwn reports whether this process has written the key.
func (m *Manager) isOwn(k segment.Key) bool {
	return k.Node == m.cfg.Node && k.Writer == m.cfg.Writer
}

// isJoined reports whether this version of a value, or a newer one, was already merged into the
// State or found unusable. It returns false if the listing has no version, so that the value is read.
func (m *Manager) isJoined(r role, e persist.Entry) bool {
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	return m.targets[r].foreign[e.Key].has(e)
}
