package main

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// layers is what each package may import of this module. Packages that are not listed go by the
// line of the directory above them. crdt, gossip and persist do not know each other, but for
// crdt/wire, persist/datafile and persist/dial.
var layers = map[string][]string{
	"crdt":    {"crdt/..."},
	"gossip":  {"gossip/protocol", "persist/datafile", "persist/dial"},
	"persist": {"persist/...", "crdt/wire"},

	"gossip/protocol": {"crdt/wire/varint"},

	"node":                      {"crdt/...", "gossip/...", "persist/...", "node/..."}, // TestTheFloorsOfTheNode has the order
	"node/internal/tests":       {"crdt/...", "gossip", "persist/...", "node/...", "testnet/..."},
	"node/internal/tests/model": {}, // it shares no code with what it checks

	"testnet": {"crdt/...", "gossip", "persist/...", "node/...", "testnet/...", "alerts/..."},
	"alerts":  {"persist/...", "node/...", "alerts/internal/monitoring"},
	"cmd":     {"node/...", "testnet/...", "alerts/...", "cmd/...", "internal/...", "persist/datafile"},

	"alerts/internal/monitoring": {"node/api", "testnet/program"},

	"cmd/openclaw-testnet":                 {"crdt", "node/...", "testnet/...", "alerts/...", "cmd/...", "persist/datafile"},
	"cmd/openclaw-edge/deploy":             {"node/...", "testnet/...", "alerts/...", "cmd/...", "persist/..."}, // it has only tests
	"cmd/openclaw-edge/internal/impact":    {"crdt", "node/config"},
	"cmd/openclaw-edge/internal/keyprobe":  {},
	"cmd/openclaw-edge/internal/setup":     {"alerts", "cmd/openclaw-edge/internal/impact", "node/api", "node/config", "node/tools", "persist/datafile"},
	"cmd/openclaw-edge/internal/testpage":  {"alerts"}, // for its test
	"cmd/openclaw-edge/internal/envoyconv": {"crdt", "node/api", "node/config"},
}

// Imports point down only. A test may look at its own package from outside, and use testnet
// to build its world.
func TestImportsPointDown(t *testing.T) {
	files := sources(t)
	if len(files) < 100 {
		t.Fatalf("only %d source files found", len(files))
	}
	for name, file := range files {
		layer := path.Dir(name)
		for layers[layer] == nil && layer != "." {
			layer = path.Dir(layer)
		}
		if layer == "." {
			t.Errorf("%s: nobody says what this package may import", name)
			continue
		}
		allowed := slices.Clone(layers[layer])
		if strings.HasSuffix(name, "_test.go") {
			allowed = append(allowed, path.Dir(name), "testnet/...")
			if strings.HasPrefix(layer, "node") {
				allowed = append(allowed, layers["node"]...)
			}
		}
		for _, spec := range file.Imports {
			to, ours := strings.CutPrefix(importPath(spec), module)
			if ours && !slices.ContainsFunc(allowed, func(pattern string) bool { return matches(pattern, to) }) {
				t.Errorf("%s imports %s", name, to)
			}
		}
	}
}

// matches tells whether a pattern names a package: a/... is a and all below it.
func matches(pattern, pkg string) bool {
	top, all := strings.CutSuffix(pattern, "/...")
	return pkg == top || all && strings.HasPrefix(pkg, top+"/")
}

// folderOf returns the folder of a package under node: node/X or node/internal/X is X.
func folderOf(pkg string) string {
	folder, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(pkg, "node/"), "internal/"), "/")
	return folder
}

// floors returns the folders in the table of floors in node/README.md, from the top left, and
// which of them are public.
func floors(t *testing.T) (folders, public []string) {
	text, err := os.ReadFile(filepath.Join(root, "node/README.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(text), "| Floor | Folders |")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, m := range regexp.MustCompile("(\\*\\*)?`(\\w+)`").FindAllStringSubmatch(table, -1) {
		folders = append(folders, m[2])
		if m[1] != "" {
			public = append(public, m[2])
		}
	}
	return folders, public
}

// A folder under node imports only folders that come after it in node/README.md, so there is no
// circle. Only the folders that are bold there lie outside node/internal.
func TestTheFloorsOfTheNode(t *testing.T) {
	folders, public := floors(t)
	unused := slices.Clone(folders)
	for name, file := range sources(t) {
		if !strings.HasPrefix(name, "node/") || strings.HasSuffix(name, "_test.go") {
			continue
		}
		folder := folderOf(path.Dir(name))
		unused = slices.DeleteFunc(unused, func(f string) bool { return f == folder })
		floor := slices.Index(folders, folder)
		if floor < 0 || slices.Contains(public, folder) == strings.HasPrefix(name, "node/internal/") {
			t.Errorf("%s: node/README.md has no floor for the folder %s at this path", name, folder)
		}
		for _, spec := range file.Imports {
			to, ours := strings.CutPrefix(importPath(spec), module)
			if ours && matches("node/...", to) && slices.Index(folders, folderOf(to)) < floor {
				t.Errorf("%s imports %s, which comes before %s in node/README.md", name, to, folder)
			}
		}
	}
	if len(unused) > 0 {
		t.Errorf("node/README.md lists folders that do not exist: %v", unused)
	}
}
