package disk

import (
	"iter"
	"os"
	"path/filepath"
)

// Values yields the readable values of the Store in dir. Unlike Open, it changes nothing, so another
// process may be using the directory.
func Values(dir string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		files, _ := os.ReadDir(dir) // a missing directory has no values
		for _, f := range files {
			if _, isValue := keyOf(f); !isValue {
				continue
			}
			_, value, err := readFile(filepath.Join(dir, f.Name()))
			if err == nil && !yield(value) {
				return
			}
		}
	}
}
