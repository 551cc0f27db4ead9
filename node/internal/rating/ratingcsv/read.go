// Package ratingcsv reads votes and totals from CSV, as spreadsheets save it, and writes totals.
package ratingcsv

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/memory"
	"github.com/openclaw/edge/node/internal/support/sheet"
)

const (
	maxRows  = 5_000_000
	maxTotal = 1_000_000_000_000 // fits into one slot of a rating
)

// File holds either votes or totals.
type File struct {
	HasTotals bool
	Subjects  []*Subject // in the order of their first rows
	Rows      int
	Ignored   []string // names of the columns that were not recognized
	Warnings  []string // about cells that may have been misread
}

// Subject holds all rows of one subject.
type Subject struct {
	Name     string
	Line     int // of its first row
	Up, Down int64
	Votes    []Vote // a rater may be repeated
}

// Vote is a row of a file of votes.
type Vote struct {
	Rater string
	Line  int32
	Value int8 // 1 or -1
}

// Options are the options of Read.
type Options struct {
	AcceptRaters bool             // only warn of raters that look damaged
	Memory       *memory.Estimate // is given the need of each row; may be nil
}

// The heap that an import needs, in bytes and without names. It includes what package rating
// derives from a File.
const (
	workingPerSubject = 170
	workingPerVote    = 24 // once for each row, and once for each place in Subject.Votes
	workingPerRater   = 40 // only for the subject with the most rows

	// Rough sizes in the node's table, for a file that is too large to compare with it.
	dataPerSubject = 290
	dataPerVote    = 25
)

// A damaged rater is an error, because no import can be undone, and the corrected file would add
// each vote again under the right name.
const damageAdvice = "correct the file, or if these are the real raters, use --accept-raters (over HTTP, ?accept_raters=true)"

// personalNames look like missing values, but programs spell those differently.
var personalNames = []string{"Nan", "Nat", "nat", "Na", "na", "Nil", "Blank"}

// reader holds the state of Read.
type reader struct {
	*sheet.Reader
	header
	file             File
	byName           map[string]*Subject
	subjects, raters idColumn
	memory           *memory.Estimate
	mostVotes        int // on one subject
}

// idColumn is the column of the subjects, or that of the raters.
type idColumn struct {
	name     string
	maxBytes int
	rounding sheet.Rounding

	rejectsDamage bool
}

// Read parses a file. It stops at the first invalid row, and returns an error with its line.
func Read(in io.Reader, options Options) (_ *File, err error) {
	r := &reader{
		memory:   options.Memory,
		byName:   map[string]*Subject{},
		subjects: idColumn{name: "subject", maxBytes: ratings.MaxSubject},
		raters:   idColumn{name: "rater", maxBytes: crdt.MaxKey, rejectsDamage: !options.AcceptRaters},
	}
	if r.Reader, err = sheet.Open(in, sheet.Header{Read: r.readHeader, Expected: bothHeaders, Redact: api.Redact}); err != nil {
		return nil, err
	}
	if err := r.readRows(); err != nil {
		return nil, memory.Extrapolate(err, r.SkipRest)
	}
	for _, column := range []*idColumn{&r.subjects, &r.raters} {
		if id, line, ok := column.rounding.Found(); ok {
			if column.rejectsDamage && column.rounding.Several {
				return nil, fmt.Errorf("line %d: the %s %.64q %s; %s", line, column.name, id, sheet.Rounded, damageAdvice)
			}
			r.Warn(line, "the %s %.64q %s", column.name, id, sheet.Rounded)
		}
	}
	file := r.file // a copy, so that the reader is freed
	file.HasTotals = r.hasTotals
	file.Ignored = r.ignored
	file.Warnings = r.Warnings()
	return &file, nil
}

func (r *reader) readRows() error {
	var endsWithSums error
	for {
		cells, line, err := r.Next()
		switch {
		case errors.Is(err, io.EOF):
			return endsWithSums
		case err != nil:
			return err
		case slices.Equal(cells, r.cells): // several files were concatenated
			continue
		}
		if err := r.readRow(cells, line); err != nil {
			return fmt.Errorf("line %d: %w", line, err)
		}
		endsWithSums = nil
		if label := r.cell(cells, 0); r.hasTotals && r.file.Rows > 1 && sheet.IsTotal(label) {
			endsWithSums = fmt.Errorf("line %d: %q looks like a row of sums; delete it, or move it up if it is a subject", line, label)
		}
	}
}

func (r *reader) readRow(cells []string, line int) error {
	r.file.Rows++
	if r.file.Rows > maxRows {
		return fmt.Errorf("more than %d rows; split the file", maxRows)
	}
	if len(cells) > len(r.cells) && strings.TrimSpace(strings.Join(cells[len(r.cells):], "")) != "" {
		return fmt.Errorf("the row has more cells than the header; enclose cells that contain %q in quotes", r.Delimiter)
	}
	name, err := r.id(&r.subjects, r.cell(cells, 0), line)
	if err != nil {
		return err
	}
	var need memory.Need
	sub := r.byName[name]
	if sub == nil {
		text := memory.TextBytes(len(name))
		need = memory.Need{Data: dataPerSubject + text, Working: workingPerSubject + text}
		sub = &Subject{Name: strings.Clone(name), Line: line}
		r.byName[sub.Name] = sub
		r.file.Subjects = append(r.file.Subjects, sub)
	}
	if r.hasTotals {
		return cmp.Or(r.readTotals(sub, cells, line), r.memory.Add(need))
	}
	rater, badRater := r.id(&r.raters, r.cell(cells, 1), line)
	value, badVote := r.vote(r.cell(cells, 2))
	need.Add(r.addVote(sub, Vote{strings.Clone(rater), int32(line), value}))
	return cmp.Or(badRater, badVote, r.memory.Add(need))
}

func (r *reader) addVote(sub *Subject, v Vote) memory.Need {
	places := cap(sub.Votes)
	sub.Votes = append(sub.Votes, v)
	need := memory.Need{Data: dataPerVote, Working: int64(1+cap(sub.Votes)-places)*workingPerVote + memory.TextBytes(len(v.Rater))}
	if len(sub.Votes) > r.mostVotes {
		r.mostVotes++
		need.Working += workingPerRater
	}
	return need
}

func (r *reader) readTotals(sub *Subject, cells []string, line int) error {
	upCell, downCell := r.cell(cells, 1), r.cell(cells, 2)
	if upCell == "" && downCell == "" {
		return errors.New("up and down are missing")
	}
	up, badUp := r.total(upCell)
	down, badDown := r.total(downCell)
	if err := cmp.Or(badUp, badDown); err != nil {
		return err
	}
	if sub.Line != line && (sub.Up != up || sub.Down != down) {
		return fmt.Errorf("%.64q has other totals on line %d; keep one of the two rows", sub.Name, sub.Line)
	}
	if sub.Line != line {
		r.Warn(line, "the row repeats line %d, and counts once", sub.Line)
	}
	sub.Up, sub.Down = up, down
	return nil
}

// id reads a subject or a rater.
func (r *reader) id(column *idColumn, cell string, line int) (string, error) {
	id, isLiteral := sheet.Unquote(cell, sheet.IsPlainID)
	switch {
	case id == "":
		return "", fmt.Errorf("the %s is missing", column.name)
	case len(id) > column.maxBytes:
		return "", fmt.Errorf("the %s has %d bytes, and the maximum is %d", column.name, len(id), column.maxBytes)
	case isLiteral:
		return id, nil
	}
	doubt, err := sheet.InspectID(id)
	if err != nil {
		return "", fmt.Errorf("the %s %w", column.name, err)
	}
	if doubt != "" {
		if column.rejectsDamage && !slices.Contains(personalNames, id) {
			return "", fmt.Errorf("the %s %q %s; %s", column.name, id, doubt, damageAdvice)
		}
		r.Warn(line, "the %s %q %s", column.name, id, doubt)
	}
	column.rounding.Add(id, line)
	return id, nil
}

// vote reads 1 or -1. It rejects 0, which is a down vote on some sites and no vote on others.
func (r *reader) vote(cell string) (int8, error) {
	switch strings.ToLower(cell) {
	case "up":
		return 1, nil
	case "down", "−1", "–1", "(1)":
		return -1, nil
	}
	if n, err := r.Whole(cell); err == nil && (n == 1 || n == -1) {
		return int8(n), nil
	}
	return 0, fmt.Errorf("invalid vote %.64q; use 1 or up, and -1 or down; convert stars to these, and leave out withdrawn votes", api.Redact(cell))
}

// total reads a number of votes. Pivot tables leave a cell empty for 0, and accounting formats show
// a dash.
func (r *reader) total(cell string) (int64, error) {
	if cell == "" || sheet.IsDash(cell) {
		return 0, nil
	}
	n, err := r.Whole(cell)
	if errors.Is(err, sheet.ErrNotWhole) || n < 0 || n > maxTotal {
		return 0, fmt.Errorf("invalid number of votes %.64q; expected a whole number from 0 to %d", api.Redact(cell), int64(maxTotal))
	}
	return n, err
}
