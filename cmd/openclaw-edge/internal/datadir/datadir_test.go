package datadir

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// start does what a starting node does, and returns the absolute path of its directory.
func start(t *testing.T, n Node) (string, error) {
	t.Helper()
	dir, err := n.Find()
	if err == nil {
		err = n.Prepare(dir)
	}
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	_ = n.Remember(dir) // as in the program, Prepare has judged whether it must succeed
	return filepath.Abs(dir)
}

// Whatever the working directories are, a node that has started keeps its directory or refuses to
// start, until somebody deletes the directory.
func TestANodeNeverStartsOnAnotherDirectory(t *testing.T) {
	started, refused := 0, 0
	for seed := range uint64(20) {
		root, random := t.TempDir(), rand.New(rand.NewPCG(seed, 0))
		t.Setenv("XDG_STATE_HOME", t.TempDir())
		nodes := []Node{{Config: filepath.Join(root, "a/edge.yaml")}, {Config: filepath.Join(root, "a/edge.yaml"), Name: "two"}, {Config: filepath.Join(root, "etc/other.yaml")}}
		own := map[Node]string{}
		for range 30 {
			cwd := filepath.Join(root, string(rune('a'+random.IntN(5))))
			if err := os.MkdirAll(cwd, 0o700); err != nil {
				t.Fatal(err)
			}
			t.Chdir(cwd)
			n := nodes[random.IntN(len(nodes))]
			dir, err := start(t, n)
			switch {
			case err != nil && (!isDir(Name) || !strings.Contains(err.Error(), own[n])):
				t.Fatalf("seed %d: %v", seed, err)
			case err != nil:
				refused++
			case own[n] != "" && dir != own[n], !slices.Contains(Known(), dir):
				t.Fatalf("seed %d: %v starts on %s instead of %s; commands know %v", seed, n, dir, own[n], Known())
			default:
				own[n] = dir
				started++
			}
		}
	}
	if started == 0 || refused == 0 {
		t.Errorf("%d starts and %d refusals; the histories must have both", started, refused)
	}
}

func TestWithoutARecordANodeFindsOnlyWhatExists(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", "")
	t.Setenv("HOME", os.DevNull)
	project := t.TempDir()
	n := Node{Config: filepath.Join(project, "edge.yaml")}
	t.Chdir(t.TempDir())
	if dir, err := start(t, n); err == nil || !strings.Contains(err.Error(), "--data-dir") {
		t.Errorf("a first start that cannot be recorded uses %q: %v", dir, err)
	}
	want := filepath.Join(project, Name)
	if err := os.Mkdir(want, 0o700); err != nil {
		t.Fatal(err)
	}
	if dir, err := start(t, n); dir != want {
		t.Errorf("got %q, want the directory beside the config: %v", dir, err)
	}
}

func TestDeletingTheDirectoryStartsOverButAMissingDiskDoesNot(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	n := Node{Config: filepath.Join(t.TempDir(), "edge.yaml")}
	first := t.TempDir()
	t.Chdir(first)
	for range 2 {
		dir, err := start(t, n)
		if dir != filepath.Join(first, Name) {
			t.Fatalf("got %q: %v", dir, err)
		}
		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		t.Chdir(t.TempDir())
	}
	if err := os.Remove(first); err != nil {
		t.Fatal(err)
	}
	if dir, err := start(t, n); err == nil || !strings.Contains(err.Error(), first) {
		t.Errorf("without the disk, the node uses %q: %v", dir, err)
	}
}
