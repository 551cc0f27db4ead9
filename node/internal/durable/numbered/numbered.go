// Package numbered names the files of the journal and of the Raft log.
//
// Their directories can also hold an operator's files, and a date such as 20261230 is a valid name.
// So a name alone does not prove that the node wrote a file: callers must also check its content.
package numbered

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/persist/datafile"
)

// Name returns the name of the file with a number.
func Name(number uint64) string { return fmt.Sprintf("%08d", number) }

// Path returns the path of the file with a number in dir.
func Path(dir string, number uint64) string { return filepath.Join(dir, Name(number)) }

// List returns, in ascending order, the numbers of the regular files in dir that are named
// Name(number)+suffix. A missing directory is empty.
func List(dir, suffix string) (numbers []uint64, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		number, err := strconv.ParseUint(strings.TrimSuffix(e.Name(), suffix), 10, 63)
		if err != nil || e.Name() != Name(number)+suffix {
			continue
		}
		if info, err := os.Stat(filepath.Join(dir, e.Name())); err == nil && info.Mode().IsRegular() {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, err
}

// Unused returns the lowest number, starting at from, whose file can be created without overwriting
// anything in dir.
func Unused(dir string, from uint64) uint64 {
	for exists(Path(dir, from)) || exists(Path(dir, from)+datafile.Unfinished) {
		from++
	}
	return from
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
