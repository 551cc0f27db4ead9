package ctl

import "strings"

// confirmFlag adds --confirm to the commands that change an account.
type confirmFlag struct {
	Confirm string `enum:"majority,none" bare:"majority" help:"Who must have the change: a majority of the voters, which is the default, or only this node."`
}

// replaceFlag adds --replace to the commands that can set a temporary block or override.
type replaceFlag struct {
	Replace bool `help:"Let a temporary block or override replace one that lasts longer, which then does not return."`
}

// addTo adds the parameter of --replace to a path.
func (f replaceFlag) addTo(path string) string {
	if f.Replace {
		return withParam(path, "replace=true")
	}
	return path
}

// withParam appends NAME=VALUE to the query of a path.
func withParam(path, param string) string {
	if strings.Contains(path, "?") {
		return path + "&" + param
	}
	return path + "?" + param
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
