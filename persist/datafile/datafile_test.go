package datafile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestAFailedWriteLeavesTheOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "clock")
	if err := Write(path, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	full := errors.New("the disk is full")
	err := replace(path, 0o600, func(*os.File) error {
		if held, err := os.ReadFile(path); string(held) != "old" {
			t.Errorf("while a new file is written there is %q, %v", held, err)
		}
		return full
	}, []byte("half of"))
	if held, _ := os.ReadFile(path); string(held) != "old" || !errors.Is(err, full) {
		t.Errorf("left %q, and said %v", held, err)
	}
	if _, err := os.Stat(path + Unfinished); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the unfinished file takes room: %v", err)
	}
	t.Run("a full device", func(t *testing.T) {
		if _, err := os.Stat("/dev/full"); err != nil {
			t.Skip("needs Linux's /dev/full: ", err)
		}
		if err := os.Symlink("/dev/full", path+Unfinished); err != nil {
			t.Fatal(err)
		}
		err := Write(path, []byte("half of"), 0o600)
		if held, _ := Read(path, 100); string(held) != "old" || err == nil {
			t.Errorf("a disk that is full left %q, and said %v", held, err)
		}
	})
	if err := os.WriteFile(path+Unfinished, []byte("a process that was killed left this"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("new"), 0o600); err != nil {
		t.Fatal(err)
	}
	if held, err := os.ReadFile(path); string(held) != "new" {
		t.Errorf("then there is %q, %v", held, err)
	}
}

func TestReadStopsBeyondTheLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "clock")
	if err := Write(path, []byte("0123456789"), 0o600); err != nil {
		t.Fatal(err)
	}
	for limit, want := range map[int]string{5: "012345", 9: "0123456789", 100: "0123456789"} {
		if got, err := Read(path, limit); string(got) != want || err != nil {
			t.Errorf("with a limit of %d it reads %q, %v", limit, got, err)
		}
	}
}

func TestTheDirectoryIsSyncedAfterTheRename(t *testing.T) {
	dir := t.TempDir()
	path, broken := filepath.Join(dir, "votes"), errors.New("input/output error")
	err := replace(path, 0o600, func(f *os.File) error {
		if held, _ := os.ReadFile(path); f.Name() == dir && string(held) == "new" {
			return broken
		}
		return nil
	}, []byte("new"))
	if !errors.Is(err, broken) {
		t.Errorf("got %v, want the error of the directory", err)
	}
}

func TestMakeDirFailsUntilTheNameIsSynced(t *testing.T) {
	dir, broken := filepath.Join(t.TempDir(), "journal"), errors.New("input/output error")
	for i, want := range []error{broken, broken, nil} {
		if err := makeDir(dir, func(*os.File) error { return want }); !errors.Is(err, want) {
			t.Errorf("call %d: got %v, want %v", i, err, want)
		}
	}
}
