package setup

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v4"
)

// fileSetting matches the settings whose value is a path.
var fileSetting = regexp.MustCompile(`[._]file$|\.tls\.(cert|key|ca|client_ca)$`)

// filesIn returns the relative paths in a config, and for each whether it is the node's own certificate or key.
func filesIn(text string) map[string]bool {
	files := map[string]bool{}
	var walk func(setting string, value any)
	walk = func(setting string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for key, child := range value {
				walk(setting+"."+key, child)
			}
		case string:
			if fileSetting.MatchString(setting) && !path.IsAbs(value) {
				name := path.Clean(value)
				files[name] = files[name] || setting == ".tls.cert" || setting == ".tls.key"
			}
		}
	}
	var root any
	_ = yaml.Unmarshal([]byte(text), &root) // package config has validated it
	walk("", root)
	return files
}

// namedFiles gives all nodes the files that the config names beside it.
func (g *generator) namedFiles() error {
	g.Files = map[string]string{}
	files, known := filesIn(g.Config), filesIn(g.before.Config)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if path.Base(name) != name || name[0] == '.' {
			g.warn("%s names %q, which is hidden or in another directory; copy it to the machines yourself", configFile, name)
			continue
		}
		if !files[name] && name != gossipKeyFile { // a new gossip key must be rotated in
			if err := g.share(name); err != nil {
				return err
			}
		}
		_, wasNamed := known[name]
		for _, n := range g.recipients() {
			if _, exists := g.dir.read(n.file(name)); !exists {
				g.warn("%s is missing, but %s names it", g.dir.path(n.file(name)), configFile)
			} else if !wasNamed || g.Files[name] != g.before.Files[name] {
				g.deploy = append(g.deploy, n.file(name))
			}
		}
	}
	return nil
}

// share treats a file like the config: a single edit replaces the copies that are not edited.
func (g *generator) share(name string) error {
	unedited := g.before.Files[name]
	g.Files[name] = unedited
	texts := map[string]string{}
	for _, n := range g.before.Nodes {
		if text, exists := g.dir.read(n.file(name)); exists {
			texts[digest(text)] = text
		}
	}
	edits := slices.DeleteFunc(slices.Collect(maps.Keys(texts)), func(sum string) bool { return sum == unedited })
	if len(edits) == 1 {
		g.Files[name] = edits[0]
	}
	current, found := texts[g.Files[name]]
	for _, n := range g.recipients() {
		switch text, exists := g.dir.read(n.file(name)); {
		case found && (!exists || digest(text) == unedited):
			g.dir.write(n.file(name), current, private)
		case exists && text != current:
			if err := g.keepDifferent(n, name); err != nil {
				return err
			}
		}
	}
	return nil
}

func digest(text string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(text))) }
