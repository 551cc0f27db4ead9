package snapshot

// LocalValues returns how many values the snapshot of a writer has in this node's own store. ok is false if there is no such store, or if one of
// them is unusable. For an earlier run, call it between Restore and Run. For this one, call it from the result of Config.Checkpoint.
func (m *Manager) LocalValues(writer uint64) (count int, ok bool) {
	r := disk
	if m.targets[r] == nil {
		r = primary
	}
	if !m.isLocal(r) {
		return 0, false
	}
	if writer == m.cfg.Writer {
		for i := range m.segments {
			count += len(m.segments[i].copies[r].parts)
		}
		return count, true
	}
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	for key, f := range m.targets[r].foreign {
		if _, k, err := m.parse(key); err == nil && k.Writer == writer {
			count++
			if f.unusable {
				return 0, false
			}
		}
	}
	return count, true
}
