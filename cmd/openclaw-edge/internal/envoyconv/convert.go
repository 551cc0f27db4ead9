// Package envoyconv converts the config files of envoyproxy/ratelimit to a node config.
//
//	files.go    finds the documents in files, directories and Kubernetes ConfigMaps
//	tree.go     reads a document's descriptor tree, and rejects what that service rejects
//	flatten.go  turns the tree into a list of rules, of which the first match applies
//	names.go    names the limits
//	print.go    writes the config, and verifies it
package envoyconv

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Bounds on the input. config.ReadFile limits each file to 1 MiB.
const (
	maxValues    = 500_000 // YAML values read from all files, with aliases expanded
	maxDepth     = 64      // nesting depth of YAML values, including aliases
	maxErrors    = 20
	maxPositions = 3 // input positions listed in one comment of the generated config
)

// Options are the settings of envoyproxy/ratelimit that affect how it reads its files.
type Options struct {
	// MergeDomains allows a domain in several files, like MERGE_DOMAIN_CONFIG.
	MergeDomains bool
}

// Convert reads files and directories, and returns a valid node config. The warnings, which are
// also comments in the config, are about input that has no effect or was skipped. The error has a
// line FILE:LINE: … for each problem.
func Convert(paths []string, opts Options) (text []byte, warnings []string, err error) {
	c := &converter{Options: opts}
	for _, path := range paths {
		c.readPath(path)
	}
	if len(c.errs) == 0 && len(c.domains) == 0 {
		c.errs = append(c.errs, fmt.Errorf("%s: found no config; expected YAML with domain and descriptors, or a ConfigMap that contains it",
			strings.Join(paths, ", ")))
	}
	if len(c.errs) == 0 {
		c.flatten()
	}
	if len(c.errs) == 0 {
		text = c.print()
	}
	for _, n := range c.notes {
		if n.warning {
			warnings = append(warnings, n.where()+": warning: "+n.text)
		}
	}
	if len(c.errs) > 0 {
		return nil, warnings, errors.Join(c.errs...)
	}
	return text, warnings, nil
}

type converter struct {
	Options
	domains   []*domain
	notes     []*note
	errs      []error
	documents int // configs found so far
	values    int // YAML values read so far
	rules     int // lower bound on the number of rules that the descriptors read so far need
}

type position struct {
	file string
	line int // 0: the whole file
}

func (p position) String() string {
	if p.line == 0 {
		return p.file
	}
	return fmt.Sprintf("%s:%d", p.file, p.line)
}

// note is a remark about the input, with all positions that it applies to.
type note struct {
	text    string
	warning bool
	at      []position
}

func (n *note) where() string {
	var positions []string
	for _, p := range n.at[:min(len(n.at), maxPositions)] {
		positions = append(positions, p.String())
	}
	if more := len(n.at) - maxPositions; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(positions, ", "), more)
	}
	return strings.Join(positions, ", ")
}

func (c *converter) fail(at position, format string, args ...any) {
	text := fmt.Sprintf("%v: %s", at, fmt.Sprintf(format, args...))
	if len(c.errs) < maxErrors && !slices.ContainsFunc(c.errs, func(err error) bool { return err.Error() == text }) { // an alias repeats its errors
		c.errs = append(c.errs, errors.New(text))
	}
}

// note records a comment for the generated config. Notes with the same text are merged, and there
// are only a few distinct texts, which bounds the number of notes.
func (c *converter) note(at position, text string) *note {
	i := slices.IndexFunc(c.notes, func(n *note) bool { return n.text == text })
	if i < 0 {
		i, c.notes = len(c.notes), append(c.notes, &note{text: text})
	}
	c.notes[i].at = append(c.notes[i].at, at)
	return c.notes[i]
}

func (c *converter) warn(at position, text string) { c.note(at, text).warning = true }
