package core

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

func TestAForgottenNodeMovesOnlyItsOwnFiles(t *testing.T) {
	c := fixture.Config(t)
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Mkdir(c.DataFile(".output"), 0o700), os.Symlink(".output", c.DataFile(logDir))); err != nil {
		t.Fatal(err)
	}
	write := func(name, content string) {
		path := c.DataFile(name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	foreign := []string{"log/edge.log", "log/20261230", "journal/20261230", "snapshots/a.value", "log.forgotten/edge.log", "term.forgotten/notes"}
	for _, name := range foreign {
		write(name, "kept")
	}
	for _, number := range []string{"00000001", "00000002"} {
		write("log/"+number, "OCL1")
		write("journal/"+number, "OCJ1")
		write("snapshots/rating_bucket%3A"+number+".value", "")
		_ = n.forgotten()
	}

	for _, name := range foreign {
		if _, err := os.Stat(c.DataFile(name)); err != nil {
			t.Error(err)
		}
	}
	for pattern, want := range map[string]int{"[^.]*/*00000001*": 0, "[^.]*/*00000002*": 3, "*.forgotten/*00000002*": 3} {
		if found, _ := filepath.Glob(c.DataFile(pattern)); len(found) != want {
			t.Errorf("%s matches %q, want %d files", pattern, found, want)
		}
	}
}
