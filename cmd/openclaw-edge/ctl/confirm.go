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

// warnUnapplied warns of usage that no leader of strict limits has committed.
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
