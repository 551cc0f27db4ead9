package ctl

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// withSmallFiles runs f while no file can grow beyond 1 MiB, as on a full disk.
func withSmallFiles(t *testing.T, f func()) {
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_FSIZE, &before); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 1 << 20, Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_FSIZE, &before)
	f()
}

func TestAFailedExportKeepsTheEarlierFile(t *testing.T) {
	const earlier, small = "subject,up,down\nlatte,1,0\n", "subject,up,down\n"
	for name, save := range map[string]func(*heldFile, string) error{"by rename": (*heldFile).save, "in place": (*heldFile).saveInPlace} {
		dir := t.TempDir()
		file, link := filepath.Join(dir, "ratings.csv"), filepath.Join(dir, "latest.csv")
		if err := errors.Join(os.WriteFile(file, []byte(earlier), 0o600), os.Symlink(file, link)); err != nil {
			t.Fatal(err)
		}
		export := func(content, want string) {
			var held heldFile
			held.Write([]byte(content))
			err := save(&held, link)
			got, _ := os.ReadFile(file)
			if string(got) != want || (err == nil) != (content == want) {
				t.Errorf("%s: the file has %.50q, want %q; error: %v", name, got, want, err)
			}
			info, _ := os.Stat(file)
			if all, _ := os.ReadDir(dir); len(all) != 2 || info.Mode().Perm() != 0o600 {
				t.Errorf("%s: the file has mode %v, among %v", name, info.Mode(), all)
			}
		}
		withSmallFiles(t, func() { export(strings.Repeat("mocha,1,1\n", 200_000), earlier) })
		export(small, small)
	}
}
