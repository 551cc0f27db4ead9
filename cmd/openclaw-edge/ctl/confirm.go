package ctl

import "strings"

// confirmFlag adds --confirm to the commands that change an account.
type confirmFlag struct {
	Confirm bool `help:"Fail unless a majority of the nodes, and the leader of strict limits, have the change."`
}

// withConfirm adds the parameter of --confirm to a path.
func withConfirm(path string) string {
	if strings.Contains(path, "?") {
		return path + "&confirm=majority"
	}
	return path + "?confirm=majority"
}

// warnUnapplied warns if the node has recorded usage of a strict limit that the leader has not
// applied yet. The parameters are fields of the node's response. The parameter again is nil unless
// the request had an idempotency key, which makes it safe to repeat.
func (s *session) warnUnapplied(applied, again *bool) {
	if applied == nil || *applied {
		return
	}
	advice := "do not repeat the command, which would count again"
	if again != nil {
		advice = "repeat the command with the same idempotency key until this warning disappears"
	}
	s.warn("the usage is recorded, but no leader of strict limits has applied it yet; %s", advice)
}
