package node

import (
	"runtime/debug"
	"strings"
)

var version string // of a release, by -ldflags "-X github.com/openclaw/edge/node.version=…"

// Version is the version that this binary was built from, as far as the build recorded it.
func Version() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	return moduleVersion(info)
}

// moduleVersion returns the main module's version as one word, which includes the commit if the build recorded it.
func moduleVersion(info *debug.BuildInfo) string {
	var commit string
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			commit = s.Value[:12]
		}
	}
	switch v := info.Main.Version; {
	case v == "" || v == "(devel)":
		return strings.TrimSuffix("devel-"+commit, "-")
	case commit == "" || strings.Contains(v, commit):
		return v
	case strings.Contains(v, "+"): // a semantic version has only one plus sign
		return v + "." + commit
	default:
		return v + "+" + commit
	}
}
