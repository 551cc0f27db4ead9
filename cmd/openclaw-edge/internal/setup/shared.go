package setup

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
)

// A sharedFile has a copy for each machine. An edit of one copy is validated, and replaces the
// copies that are not edited.
type sharedFile struct {
	key     string   // in state.Files
	sources []string // the copies that an operator may have edited
	targets []string // the copies that this run must leave
	mode    fs.FileMode
	check   func(name string) error // validates a copy

	// isSecret marks a file that must never differ between nodes, and that directories without a
	// history have no digest of.
	isSecret bool

	// These are set if each copy also has a part of its own.
	common  func(name string) string
	compose func(name, common string) string
}

// shared is the outcome for a sharedFile.
type shared struct {
	text        string // what all copies have now, or else the first
	source      string // a copy that had text; "" if there is none
	isEdited    bool
	isUnanimous bool // all copies had the edit, which makes it deliberate
	isAmbiguous bool // the copies differ, and stay as they are
}

func copiesOf(nodes []node, name string) (names []string) {
	for _, n := range nodes {
		names = append(names, n.file(name))
	}
	return names
}

// content returns the part of a copy that all have in common.
func (g *generator) content(f *sharedFile, name string) (text string, exists bool) {
	text, exists = g.dir.read(name)
	if exists && f.common != nil {
		text = f.common(name)
	}
	return text, exists
}

func (g *generator) share(f *sharedFile) (shared, error) {
	unedited := g.before.Files[f.key]
	s, err := g.choose(f, unedited)
	if err != nil || s.source == "" {
		return s, err
	}
	g.Files[f.key] = digest(s.text)
	if s.isAmbiguous {
		g.Files[f.key] = unedited
	}
	for _, name := range f.targets {
		switch text, exists := g.content(f, name); {
		case exists && text == s.text:
			if g.isChanged(name) {
				g.writeCopy(f, name, s.text) // drops what an editor may have added, such as CR
			}
		case !exists || !s.isAmbiguous && digest(text) == unedited:
			g.writeCopy(f, name, s.text)
		case !slices.Contains(f.sources, name):
			return s, g.differs(name) // the next run would take it for an edit
		}
	}
	return s, nil
}

func (g *generator) writeCopy(f *sharedFile, name, text string) {
	if f.compose != nil {
		text = f.compose(name, text)
	}
	g.dir.write(name, text, f.mode)
}

// choose validates the copies that have changed, and returns the one that all should have.
func (g *generator) choose(f *sharedFile, unedited string) (s shared, err error) {
	versions := map[string]string{} // the first copy with each digest
	for _, name := range slices.Backward(f.sources) {
		text, exists := g.content(f, name)
		if !exists {
			continue
		}
		if g.isChanged(name) {
			if err := f.check(name); err != nil {
				return s, fmt.Errorf("%w\nCorrect %s, or delete it to restore it", err, g.dir.path(name))
			}
		}
		versions[digest(text)] = name
		s.source = name
	}
	s.isUnanimous = len(versions) == 1
	current := versions[unedited]
	delete(versions, unedited)
	edits := slices.Sorted(maps.Values(versions))
	switch {
	case len(edits) == 1:
		s.source = edits[0]
		s.isEdited = unedited != ""
	case len(edits) > 1 && f.isSecret && unedited != "":
		return s, fmt.Errorf("%s and %s have different edits; merge them into one, and undo or delete the other", g.dir.path(edits[0]), g.dir.path(edits[1]))
	case len(edits) > 1:
		s.isAmbiguous = true
		g.reportConflict(f, unedited)
		if current != "" {
			s.source = current
		}
	}
	s.isUnanimous = s.isUnanimous && s.isEdited
	if s.source != "" {
		s.text, _ = g.content(f, s.source)
	}
	return s, nil
}

// reportConflict warns of copies that differ from each other, if none is known to be the newest.
func (g *generator) reportConflict(f *sharedFile, unedited string) {
	var names []string
	for _, name := range f.sources {
		if text, exists := g.content(f, name); exists && digest(text) != unedited {
			names = append(names, g.dir.path(name))
			g.conflicts[name] = !f.isSecret
		}
	}
	g.warn("these copies differ, and init cannot tell which is right: %s; delete the wrong ones, and run init again", strings.Join(names, ", "))
}

func (g *generator) differs(name string) error {
	return fmt.Errorf("%s differs from the other nodes' copy, and keeps its edits; to replace it, delete it and run init again", g.dir.path(name))
}

// object handles an edit that would harm a running cluster. It is an error, unless it is deliberate.
func (g *generator) object(name, harm string, isDeliberate bool) error {
	if !isDeliberate {
		return fmt.Errorf("%s: %s\nCorrect the file, or delete it to restore it. To keep it as it is, make the same edit in every node's directory", g.dir.path(name), harm)
	}
	g.warn("%s: %s", g.dir.path(name), harm)
	return nil
}
