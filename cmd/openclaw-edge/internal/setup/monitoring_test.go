package setup

import (
	"archive/tar"
	"compress/gzip"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"
)

// extractReleased writes files from the directory of the first release with init into prod.
func extractReleased(t *testing.T, archive string, names ...string) {
	t.Helper()
	file, err := os.Open(archive)
	must(t, err)
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	must(t, err)
	entries := tar.NewReader(unzipped)
	for found := 0; found < len(names); {
		entry, err := entries.Next()
		must(t, err)
		if slices.Contains(names, path.Clean(entry.Name)) {
			text, err := io.ReadAll(entries)
			must(t, err)
			must(t, os.WriteFile(filepath.Join("prod", entry.Name), text, 0o600))
			found++
		}
	}
}

// An unedited file is regenerated, and an edited one gets the routes of new nodes.
func TestTheAlertmanagerFileOfAReleaseIsRecognized(t *testing.T) {
	const name = "monitoring/alertmanager.yml"
	archive, err := filepath.Abs("../../../../testnet/release/testdata/stored/57bd7ac/init.tar.gz")
	must(t, err)
	nodes := []string{"eu=edge-1.example", "us=edge-2.example", "ap=edge-3.example", "sa=edge-4.example"}
	create(t, Options{Nodes: nodes})
	current := tree(t)[name]
	for _, isEdited := range []bool{false, true} {
		create(t, Options{Settings: Settings{Cluster: "fixture"}, Nodes: nodes[:3]})
		extractReleased(t, archive, name, "init.json")
		if isEdited {
			edit(t, name, "#openclaw", "#mine")
		}
		run(t, Options{Nodes: nodes[3:]})
		switch got := tree(t)[name]; {
		case isEdited:
			contains(t, got, "#mine", "receiver: failover-edge-4.example", "name: failover-edge-4.example")
		case got != current:
			t.Errorf("the file was not regenerated:\n%s", got)
		}
	}
}
