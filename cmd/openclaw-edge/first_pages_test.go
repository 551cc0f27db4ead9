package main

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

func TestVotingWorksWithTheFirstConfigsOfTheDocuments(t *testing.T) {
	tier.Tool(t, "curl")
	all := documents(t)
	for _, name := range []string{"README.md", manual + "start.md", manual + "tutorial.md", manual + "operations/deploy.md", manual + "operations/maintain.md"} {
		t.Run(path.Base(name), func(t *testing.T) {
			r := newReader(t, "")
			config, _, _ := strings.Cut(blocks(all[name], "yaml")[0], "gossip:\n") // the peers do not exist
			if err := os.WriteFile(filepath.Join(r.dir, "edge.yaml"), []byte(config), 0o600); err != nil {
				t.Fatal(err)
			}
			r.start(command{text: "openclaw-edge --config=edge.yaml"})
			const vote = "curl -s -X POST http://127.0.0.1:8080/v1/ratings/latte -d "
			r.run(command{vote + `'{"vote":1,"rater":"alice"}' | cut -d, -f2,3`, `"up":1,"down":0`})
			r.run(command{vote + `'{"vote":-1}' | cut -d, -f2,3`, `"up":1,"down":1`})
			r.running[0].stop(t)
		})
	}
}

// The IDs of limitations and defects mean nothing to a newcomer. They may appear only as anchors,
// which are in lower case.
func TestTheFirstDocumentsShowNoIDs(t *testing.T) {
	all := documents(t)
	id := regexp.MustCompile(`\b[LD]\d+\b`)
	for _, name := range []string{"README.md", manual + "start.md", manual + "caveats.md", manual + "tutorial.md"} {
		if shown := id.FindAllString(all[name], -1); shown != nil {
			t.Errorf("%s shows %v", name, shown)
		}
	}
}
