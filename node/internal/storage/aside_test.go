package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
)

func TestWhatIsSetAsideIsKeptOnceAndBounded(t *testing.T) {
	c, log := config.Config{DataDir: t.TempDir()}, slog.New(slog.DiscardHandler)
	s := New(Config{Settings: &c, Logger: log, Dropped: dropped.New(log)})
	dir := filepath.Join(c.DataDir, asideDir)
	files := func() []string {
		all, _ := filepath.Glob(filepath.Join(dir, "*"))
		return all
	}
	why := errors.New("damaged")
	for range 3 {
		s.keepAside("rating_bucket:07:edge-1:00ff", []byte("garbage"), why)
	}
	s.keepAside("../../../etc/passwd", []byte("garbage"), why)
	if all := files(); len(all) != 2 || !strings.Contains(strings.Join(all, " "), "rating_bucket_07_edge-1_00ff-") {
		t.Errorf("%v", all)
	}
	for i := range 100 {
		s.keepAside("key", fmt.Append(nil, i), why)
	}
	if all := files(); len(all) != maxAside {
		t.Errorf("%d files are kept", len(all))
	}
	os.RemoveAll(dir)
	for i := range 10 {
		s.keepAside("key", append(make([]byte, 10<<20), byte(i)), why)
	}
	if all := files(); len(all) != 6 {
		t.Errorf("%d files of 10 MiB are kept", len(all))
	}
}

func TestAnUnusableValueIsRecordedAsDropped(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	s := New(Config{Settings: new(config.Config), Logger: log, Dropped: dropped.New(log)})
	s.keepAside("key", []byte("garbage"), errors.New("damaged"))
	registry, file := prometheus.NewRegistry(), filepath.Join(t.TempDir(), "metrics")
	registry.MustRegister(s.cfg.Dropped)
	if err := prometheus.WriteToTextfile(file, registry); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil || !strings.Contains(string(text), `{kind="segment",reason="invalid"} 1`) {
		t.Errorf("%s, %v", text, err)
	}
}
