package node

import (
	"runtime/debug"
	"testing"
)

func TestVersionIncludesTheCommit(t *testing.T) {
	const commit = "d343fc4a78f187e6cd73ae7ec5523636ab4fffd9"
	for _, c := range []struct{ module, commit, want string }{
		{"(devel)", "", "devel"},
		{"(devel)", commit, "devel-d343fc4a78f1"},
		{"v0.0.0-20261229000915-d343fc4a78f1", commit, "v0.0.0-20261229000915-d343fc4a78f1"},
		{"v0.1.0", "", "v0.1.0"},
		{"v0.1.0", commit, "v0.1.0+d343fc4a78f1"},
		{"v0.1.0+dirty", commit, "v0.1.0+dirty.d343fc4a78f1"},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: c.commit}}}
		if got := moduleVersion(info); got != c.want {
			t.Errorf("module %s at commit %q: got %s, want %s", c.module, c.commit, got, c.want)
		}
	}
}
