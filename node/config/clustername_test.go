package config

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/persist/segment"
)

// saveSegmentOf gives a data directory a snapshot of the named cluster.
func saveSegmentOf(t *testing.T, c *Config, cluster string) {
	t.Helper()
	store, err := disk.Open("disk", c.DataFile("snapshots"))
	if err != nil {
		t.Fatal(err)
	}
	s := segment.Segment{Name: "00", Cluster: cluster, Node: "edge-1", Time: time.UnixMilli(1)}
	data, err := s.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Put(t.Context(), []persist.Value{{Key: cluster, Version: 1, Data: data}}); err != nil {
		t.Fatal(err)
	}
}

func TestADataDirectoryBelongsToItsCluster(t *testing.T) {
	for name, test := range map[string]struct {
		roster    string
		snapshots []string
		isRefused bool
	}{
		"empty":                      {},
		"its own":                    {`{"cluster": "ours"}`, []string{"ours"}, false},
		"only a roster":              {`{"cluster": "other"}`, nil, true},
		"no roster":                  {"", []string{"other"}, true},
		"a damaged roster":           {`{"clus`, []string{"other"}, true},
		"once renamed to this name":  {`{"cluster": "ours"}`, []string{"other"}, false},
		"once renamed from it":       {`{"cluster": "other"}`, []string{"other", "ours"}, true},
		"both names, and no roster":  {"", []string{"other", "ours", "third"}, false},
		"its own, a damaged roster":  {`{"clus`, []string{"ours"}, false},
		"a roster edited on Windows": {"\ufeff" + `{"cluster": "other"}`, nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := Config{Cluster: "ours", DataDir: t.TempDir()}
			for _, cluster := range test.snapshots {
				saveSegmentOf(t, &c, cluster)
			}
			if test.roster != "" {
				if err := os.WriteFile(c.DataFile("roster"), []byte(test.roster), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			err := c.CheckDataDir()
			namesBoth := err != nil && strings.Contains(err.Error(), `"other", but this node is configured for cluster "ours"`)
			if (err != nil) != test.isRefused || namesBoth != test.isRefused {
				t.Errorf("got %v, want a refusal: %t", err, test.isRefused)
			}
		})
	}
}
