package founding

import "slices"

// Releases up to d343fc4 had no log, and stored each decision on a majority of their voters. Nothing
// shows which of those former voters has which decision, and they may have left the member list. So
// every node that knows of them reports them in Status.Former, and a founder waits for all of them.

// former returns the former voters that any reachable member reports, sorted by name.
func (v *View) former() (names []string) {
	for _, m := range v.Members {
		if m.isReachable() {
			names = append(names, m.Status.Former...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// missingFormer returns the former voters that are not among the surveyed members.
func (s *survey) missingFormer() []string {
	return slices.DeleteFunc(s.view.former(), func(name string) bool { return s.statuses[name] != nil })
}

// reachesFormer reports whether this node reaches all former voters that it reports. It accepts no
// proposal before then, because a founder that runs 270fc67 does not read Status.Former.
func (v *View) reachesFormer() bool {
	return !slices.ContainsFunc(v.Self.Status.Former, func(name string) bool { return v.statusOf(name) == nil })
}

// mayBeFormer reports whether a member is a former voter, or may be one: it has lost its vote while
// it was unreachable, and the voters that could have added it have lost the record of that.
func (v *View) mayBeFormer(m Member) bool {
	keptDisk := func(name string) bool {
		status := v.statusOf(name)
		return status == nil || slices.Contains(status.Former, name)
	}
	return slices.ContainsFunc(v.Members, func(reporter Member) bool {
		if !reporter.isReachable() || len(reporter.Status.Former) == 0 {
			return false
		}
		former := reporter.Status.Former
		return slices.Contains(former, m.Name) || m.Replaced && !isMajority(former, keptDisk)
	})
}

// statusOf returns the status of a node, or nil if it is unreachable or no member.
func (v *View) statusOf(name string) *Status {
	i := slices.IndexFunc(v.Members, func(m Member) bool { return m.Name == name })
	if i < 0 {
		return nil
	}
	return v.Members[i].Status
}
