package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gofrs/flock"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/persist/datafile"
)

const (
	private fs.FileMode = 0o600
	public  fs.FileMode = 0o644
)

// directory holds writes back until commit. Reads see them.
type directory struct {
	root    string
	seen    map[string]string // what was read from the disk
	pending []file            // in order
	err     error             // of the first failed read
}

type file struct {
	name, text string
	mode       fs.FileMode
}

func newDirectory(root string) *directory {
	return &directory{root: root, seen: map[string]string{}}
}

func (d *directory) path(name string) string { return filepath.Join(d.root, name) }

func (d *directory) read(name string) (text string, exists bool) {
	for _, f := range slices.Backward(d.pending) {
		if f.name == name {
			return f.text, true
		}
	}
	content, err := os.ReadFile(d.path(name))
	if !errors.Is(err, fs.ErrNotExist) {
		d.err = cmp.Or(d.err, err)
	}
	if _, ok := d.seen[name]; !ok {
		d.seen[name] = string(content)
	}
	return string(content), err == nil
}

func (d *directory) write(name, text string, mode fs.FileMode) {
	if old, exists := d.read(name); !exists || old != text {
		d.pending = append(d.pending, file{name, text, mode})
	}
}

// readText is read for a file that an editor may have saved. It returns "" if the file is missing.
func (d *directory) readText(name string) string { return d.readAs(name, config.ReadFile) }

// readPEM is readText for certificates and keys.
func (d *directory) readPEM(name string) string { return d.readAs(name, config.ReadPEM) }

func (d *directory) readAs(name string, decode func(path string) ([]byte, error)) string {
	text, exists := d.read(name)
	if !exists || d.isWritten(name) {
		return text
	}
	decoded, err := decode(d.path(name))
	d.err = cmp.Or(d.err, err)
	return string(decoded)
}

// isWritten reports whether this run writes a file.
func (d *directory) isWritten(name string) bool {
	return slices.ContainsFunc(d.pending, func(f file) bool { return f.name == name })
}

// changed returns the names of the files that this run writes below a subdirectory.
func (d *directory) changed(sub string) (names []string) {
	for _, f := range d.pending {
		if strings.HasPrefix(f.name, sub+"/") {
			names = append(names, f.name)
		}
	}
	return names
}

// commit writes each file atomically. Of two simultaneous runs, one fails, so that their secrets
// cannot mix.
func (d *directory) commit() (err error) {
	if err := os.MkdirAll(d.root, 0o700); err != nil {
		return err
	}
	lock := flock.New(d.path(".lock"))
	if err := lock.Lock(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Unlock()) }()
	for name, text := range d.seen {
		if current, _ := os.ReadFile(d.path(name)); string(current) != text {
			return fmt.Errorf("another program has just changed %s; run the command again", d.path(name))
		}
	}
	for _, f := range d.pending {
		if err := os.MkdirAll(filepath.Dir(d.path(f.name)), 0o700); err != nil {
			return err
		}
		if err := datafile.WriteSynced(d.path(f.name), []byte(f.text), f.mode); err != nil {
			return err
		}
	}
	return nil
}
