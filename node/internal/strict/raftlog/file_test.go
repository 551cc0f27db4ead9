package raftlog

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return b
}

func TestForeignFilesAreLeftAlone(t *testing.T) {
	foreign := map[string]string{
		"edge.log": "kept", "1": "kept", "7": fileMagic, "20261230": "kept", "20261231": "", "20261229.new": "", "20270101/edge.log": "kept",
		"00000001": "kept", "00000003": "", "00000004.new": "kept",
	}
	target, dir := t.TempDir(), filepath.Join(t.TempDir(), "log")
	writeFiles(t, target, foreign)
	must(t, os.Symlink(target, dir))
	note := ""
	for _, number := range []uint64{2, 5, 6} {
		s := openStore(t, dir)
		if info := s.Info(); info.Lost || string(info.Note) != note {
			t.Fatalf("got %+v, want the note %q", info, note)
		}
		note += "x"
		must(t, s.SetNote(t.Context(), []byte(note)))
		if s.file.number != number {
			t.Errorf("the log is in file %d, want %d", s.file.number, number)
		}
	}
	for name, content := range foreign {
		if got := readFile(t, filepath.Join(dir, name)); string(got) != content {
			t.Errorf("%s contains %q", name, got)
		}
	}
	if all, _ := os.ReadDir(dir); len(all) != len(foreign)+1 {
		t.Errorf("the directory holds %v", all)
	}
}

func TestADatedCopyIsNotTheLog(t *testing.T) {
	s := filledStore(t)
	writeFiles(t, s.file.dir, map[string]string{"20261230": string(readFile(t, s.file.path()))})
	must(t, s.Seal(t.Context(), nil))
	if info := openStore(t, s.file.dir).Info(); !info.Sealed || info.Lost {
		t.Errorf("%+v", info)
	}
	readFile(t, filepath.Join(s.file.dir, "20261230"))
}

func TestACrashDuringAReplacementLeavesNothingBehind(t *testing.T) {
	// A node of 5391c9f continued its numbering from any numeric name.
	for _, number := range []uint64{1, 20261231} {
		for _, unfinished := range []string{"", "OC", "\x00\x00\x00\x00\x00", fileMagic + "torn"} {
			for _, savedManifest := range [][]byte{nil, manifest{number, 0}.encode()} {
				dir := filepath.Join(t.TempDir(), "log")
				old, current := newContents(header{note: []byte("old")}), newContents(header{note: []byte("current")})
				writeFiles(t, dir, map[string]string{
					fileName(number): string(encodeFile(&old)), fileName(number + 1): string(encodeFile(&current)),
					fileName(number+2) + ".new": unfinished, "../log" + ManifestSuffix: string(savedManifest),
				})
				s := openStore(t, dir)
				if info := s.Info(); info.Lost || string(info.Note) != "current" {
					t.Errorf("%+v", info)
				}
				must(t, s.Seal(t.Context(), nil))
				if all, _ := os.ReadDir(dir); len(all) != 1 {
					t.Errorf("the directory holds %v", all)
				}
			}
		}
	}
}

func TestDamageIsDetectedWithoutTheManifest(t *testing.T) {
	for _, at := range []int{0, len(fileMagic) + recordHeader} {
		s := filledStore(t)
		content := readFile(t, s.file.path())
		content[at] ^= 1
		must(t, os.WriteFile(s.file.path(), content, 0o600))
		must(t, os.Remove(s.file.dir+ManifestSuffix))
		if !openStore(t, s.file.dir).Info().Lost {
			t.Errorf("damage at offset %d is not detected", at)
		}
	}
}

func TestAnUnrecognizableLogIsLostAndReplaced(t *testing.T) {
	s := filledStore(t)
	must(t, os.WriteFile(s.file.path(), bytes.Repeat([]byte("?"), 100), 0o600))
	s = openStore(t, s.file.dir)
	if !s.Info().Lost {
		t.Error("the log is not lost")
	}
	must(t, s.Discard(t.Context()))
	if all, _ := os.ReadDir(s.file.dir); len(all) != 1 {
		t.Errorf("the directory holds %v", all)
	}
}
