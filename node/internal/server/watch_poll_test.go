package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestAFileBehindSymbolicLinksIsReloaded(t *testing.T) {
	seeds.SkipSlow(t)
	root, version := t.TempDir(), uint64(7)
	must := func(errs ...error) {
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	write := func(dir string) {
		must(os.MkdirAll(filepath.Join(root, dir), 0o700))
		fixture.WriteFile(t, filepath.Join(root, dir, "edge.yaml"), strings.Replace(fixture.GoodFile, "7", fmt.Sprint(version), 1))
	}
	link := func(name, target string) {
		path := filepath.Join(root, name)
		must(os.MkdirAll(filepath.Dir(path), 0o700), os.Symlink(target, path+".new"), os.Rename(path+".new", path))
	}
	write("map/..1") // the layout of a Kubernetes ConfigMap
	link("map/..data", "..1")
	link("map/edge.yaml", "..data/edge.yaml")
	link("etc/edge.yaml", "../map/edge.yaml")
	c := fixture.FileConfig(t, fixture.GoodFile)
	c.File = filepath.Join(root, "etc/edge.yaml")
	n := startNode(t, c)
	expectReload := func(after string) {
		nodetest.Eventually(t, "a reload after "+after, func() bool { return versionOf(n) == version })
		version++
	}

	version++
	write("map/..1")
	expectReload("a write to the target")

	write("map/..2")
	link("map/..data", "..2")
	expectReload("an update of the ConfigMap")

	write("checkout")
	link("map/edge.yaml", "../checkout/edge.yaml")
	expectReload("a new target in the middle of the chain")

	must(os.RemoveAll(filepath.Join(root, "checkout")))
	write("checkout")
	expectReload("a replacement of the target's directory")
}

func TestPollerWaitsUntilAFileIsComplete(t *testing.T) {
	path := filepath.Join(t.TempDir(), "edge.yaml")
	p := newFilePoller([]string{path})
	for _, text := range []string{"limits:", fixture.GoodFile} {
		fixture.WriteFile(t, path, text)
		if p.poll() {
			t.Error("reported a file that is still growing")
		}
	}
	if !p.poll() {
		t.Error("did not report the complete file")
	}
	if p.poll() {
		t.Error("reported the change twice")
	}
}
