package ctl

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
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
		return err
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
}

func (f *heldFile) Write(p []byte) (int, error) {
	f.chunks.add(f.chunks.nextKey(), p)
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

// save writes the file in place, since its directory may not be writable. A failure leaves it empty.
func (f *heldFile) save(path string) error {
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o666)
	if err != nil {
		return err
	}
	if err := errors.Join(f.writeTo(out), out.Close()); err != nil {
		_ = os.Truncate(path, 0) // fails for a device or a pipe
		return err
	}
	return nil
}
