package setup

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

const maxVersions = 100 // of one file

// history has the digests of the versions of each file for a machine, by its name in the directory.
// The latest comes last.
type history map[string][]string

func (h history) isLatest(name, sum string) bool {
	return len(h[name]) > 0 && h[name][len(h[name])-1] == sum
}

func (h history) add(name, sum string) {
	earlier := slices.DeleteFunc(slices.Clone(h[name]), func(other string) bool { return other == sum })
	h[name] = append(earlier[max(0, len(earlier)+1-maxVersions):], sum)
}

// digest matches the function version in installScript.
func digest(text string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(text))) }

// isChanged reports whether a file exists, and differs from the one that the last run has left.
func (g *generator) isChanged(name string) bool {
	text, exists := g.dir.read(name)
	return exists && !g.before.History.isLatest(name, digest(text))
}

// nodeFiles returns the names of the files that belong on a node's machine.
func nodeFiles(n node, config string) (names []string) {
	for _, name := range slices.Concat([]string{configFile, environmentFile, gossipKeyFile, caFile, revisionFile}, slices.Collect(maps.Keys(filesIn(config)))) {
		if isBeside(name) {
			names = append(names, n.file(name))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// monitoringFiles includes those that the operator has added, such as a pager's key.
func (g *generator) monitoringFiles() []string {
	names := g.dir.changed(monitoringDir)
	_ = fs.WalkDir(os.DirFS(g.dir.root), monitoringDir, func(name string, entry fs.DirEntry, err error) error { // a first run has no directory
		if err == nil && entry.Type().IsRegular() && entry.Name()[0] != '.' && entry.Name() != installFile {
			names = append(names, name)
		}
		return nil
	})
	slices.Sort(names)
	return slices.Compact(names)
}

// deletedFiles returns the monitoring files that the directory has had, and no longer has.
func (g *generator) deletedFiles(present []string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g.History)), func(name string) bool {
		return !strings.HasPrefix(name, monitoringDir+"/") || slices.Contains(present, name)
	})
}

// beginHistory takes the files of a directory without a history for those that the machines have. A
// secret that was rotated on the machines alone is then unknown, so install.sh does not replace it.
func (g *generator) beginHistory() {
	g.before.History = history{}
	names := g.monitoringFiles()
	for _, n := range g.before.Nodes {
		names = append(names, nodeFiles(n, g.before.Config)...)
	}
	for _, name := range names {
		if text, exists := g.dir.read(name); exists {
			g.before.History.add(name, digest(text))
		}
	}
	for _, n := range g.before.Nodes {
		g.before.History.add(n.file(configFile), digest(g.before.Config))
		for name, sum := range g.before.Files {
			g.before.History.add(n.file(name), sum)
		}
	}
}

// checkMonitoring validates the monitoring files that have changed.
func (g *generator) checkMonitoring() error {
	for _, name := range g.monitoringFiles() {
		if !strings.HasSuffix(name, ".yml") || !g.isChanged(name) {
			continue
		}
		if err := yaml.Unmarshal([]byte(g.dir.readText(name)), new(any)); err != nil {
			return fmt.Errorf("%s: %w", g.dir.path(name), err)
		}
	}
	return nil
}
