package gossip_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/edge/persist/datafile"
)

func TestFailedWritesOfMemberFilesAreRetried(t *testing.T) {
	dir := t.TempDir()
	files := []string{filepath.Join(dir, "a"), filepath.Join(dir, "a.versions")}
	for _, file := range files {
		if err := os.MkdirAll(filepath.Join(file+datafile.Unfinished, "in the way"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	story(t, 1, 2, func(t *testing.T, c *cluster, _ []*node) {
		time.Sleep(5 * time.Second)
		for _, file := range files {
			os.RemoveAll(file + datafile.Unfinished)
			c.until(time.Minute, file+" names b", func() bool {
				text, _ := os.ReadFile(file)
				return bytes.Contains(text, []byte(`"b"`))
			})
		}
	}, withRosterIn(dir))
}
