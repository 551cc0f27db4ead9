package ctl

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/openclaw/edge/persist/datafile"
)

func (c *ratingsCmd) importFile(s *session) error {
	var got struct {
		Rows, Subjects, Changed, Unchanged, Superseded int

		IgnoredColumns []string `json:"ignored_columns"`
		Warnings       []string
	}
	path := fmt.Sprintf("/-/ratings?dry_run=%t&add=%t&accept_raters=%t&last_wins=%t", c.DryRun, c.Add, c.AcceptRaters, c.LastWins)
	if err := s.upload(path, *c.Import, &got); err != nil {
		return err
	}
	verb := "imported"
	if c.DryRun {
		verb = "dry run: would import"
	}
	s.say("%s %s for %s: %d new or changed, %d unchanged",
		verb, Plural(got.Rows-got.Superseded, "row"), Plural(got.Subjects, "subject"), got.Changed, got.Unchanged)
	if got.Superseded > 0 {
		s.say("skipped %s, because a vote or withdrawal in this cluster wins", Plural(got.Superseded, "row"))
	}
	s.warnOfImport(got.Warnings, got.IgnoredColumns)
	return nil
}

// exportFile writes nothing unless the download is complete, because a part of the file would look
// like all of it.
func (c *ratingsCmd) exportFile(s *session) error {
	file := *c.Export
	if file == "-" && s.json {
		return usageError{errors.New("--export - prints CSV, and cannot be combined with -o json")}
	}
	path := "/-/ratings"
	if c.Partial {
		path += "?partial=true"
	}
	var totals heldFile
	if _, err := s.download(path, &totals); err != nil {
		return err
	}
	if file == "-" {
		return totals.writeTo(s.out)
	}
	if err := totals.save(file); err != nil {
		return fmt.Errorf("%s was not written: %w", file, err)
	}
	subjects := totals.lines - 1 // line breaks in names are escaped
	if s.json {
		return json.NewEncoder(s.out).Encode(map[string]any{"file": file, "subjects": subjects})
	}
	s.say("exported %s to %s", Plural(subjects, "subject"), file)
	return nil
}

// heldFile keeps a download compressed in memory until it is complete.
type heldFile struct {
	chunks sortedRows
	lines  int
	size   int64
}

func (f *heldFile) Write(p []byte) (int, error) {
	f.chunks.add(f.chunks.nextKey(), p)
	f.size += int64(len(p))
	f.lines += bytes.Count(p, []byte("\n"))
	return len(p), nil
}

func (f *heldFile) writeTo(out io.Writer) error {
	for chunk := range f.chunks.texts {
		if _, err := out.Write(chunk); err != nil {
			return err
		}
	}
	return nil
}

// save replaces a file, or the one that it links to. A failure leaves the earlier file as it was.
func (f *heldFile) save(path string) error {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	earlier, err := os.Lstat(path)
	if err == nil && !earlier.Mode().IsRegular() { // a rename would replace the device or the pipe
		return f.saveInPlace(path)
	}
	err = f.saveByRename(path, earlier)
	if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EBUSY) {
		return f.saveInPlace(path) // the directory is not writable, or the file is a mount point
	}
	return err
}

// saveByRename writes a temporary file, with the mode of the earlier one unless that is nil.
func (f *heldFile) saveByRename(path string, earlier os.FileInfo) error {
	name := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+"."+rand.Text()[:8])
	tmp, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	if earlier != nil {
		_ = tmp.Chmod(earlier.Mode().Perm()) // some file systems have no modes
	}
	return datafile.Commit(tmp, path, cmp.Or(f.writeTo(tmp), tmp.Sync()))
}

// saveInPlace overwrites a file. It first appends the new content to a regular one, so that a full
// disk shows while the earlier content is intact.
func (f *heldFile) saveInPlace(path string) (err error) {
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, out.Close()) }()
	if info, err := out.Stat(); err != nil || !info.Mode().IsRegular() {
		return cmp.Or(err, f.writeTo(out))
	}
	earlier, err := out.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if err := cmp.Or(f.writeTo(out), out.Sync()); err != nil {
		return errors.Join(err, out.Truncate(earlier))
	}
	if err := f.writeTo(io.NewOffsetWriter(out, 0)); err != nil {
		return errors.Join(err, out.Truncate(0)) // a mix of both would look like an export
	}
	return cmp.Or(out.Truncate(f.size), out.Sync())
}
