package snapshot

// LocalValues returns the number of values that a writer's snapshot has in this node's own store.
// ok is false if there is no such store, or if one of the values is unusable. If the writer is an
// earlier process of this node, call LocalValues after Restore has found its values and before Run
// deletes them. If it is the current process, call LocalValues from the function that
// Config.Checkpoint returns, when the snapshot is complete.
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
		for _, f := range m.families {
			deltas, _ := f.chains[r].live()
			count += deltas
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
