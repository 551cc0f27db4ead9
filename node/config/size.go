package config

import (
	"fmt"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// How much a file may say. A running node reads it again whenever it changes, and what the parser needs grows with the square of
// the depth and of the entries: 100 kB of [ took 5 GB, and 160 kB of empty lines k: a minute.
const (
	maxDepth   = 32      // the deepest setting, a rule of Envoy's, has seven
	maxEntries = 4_000   // of one list or mapping. The longest are 1,000 limits, and 1,000 groups
	maxSigns   = 200_000 // commas, colons, brackets and lines. 1,000 limits and 1,000 groups have 60,000
)

// tokenize splits a file into words and signs. If there is too much, it says what, and where.
func tokenize(text string) (tokens token.Tokens, tooMuch string, at position) {
	signs, line := 0, 1 // counted first, as the lexer needs 250 bytes for each
	for i := range len(text) {
		switch text[i] {
		case '\n':
			line++
		case ',', ':', '[', ']', '{', '}':
		default:
			continue
		}
		signs++
		if signs > maxSigns {
			return nil, fmt.Sprintf("the file is too complex: it has more than %d commas, colons, brackets and lines", maxSigns), position{line, 1}
		}
	}
	tokens = lexer.Tokenize(text)
	size := sizes{block: map[int]int{}}
	for _, t := range tokens {
		switch deep, entries := size.add(t); {
		case deep > maxDepth:
			return nil, fmt.Sprintf("lists and mappings are nested more than %d levels deep", maxDepth), positionOf(t)
		case entries > maxEntries:
			return nil, fmt.Sprintf("a list or mapping has more than %d entries", maxEntries), positionOf(t)
		}
	}
	return tokens, "", position{}
}

// sizes counts while tokens go by.
type sizes struct {
	line, dashes int
	flow         []int       // entries of the brackets that are open
	block        map[int]int // by column: lines that began there since one began further left
}

// add returns how deep a token lies, by open brackets, dashes of one line, as in - - -, and steps of indentation, and how many
// entries its list or mapping has so far.
func (s *sizes) add(t *token.Token) (deep, entries int) {
	column := t.Position.Column
	if t.Position.Line != s.line && t.Type != token.CommentType {
		s.line, s.dashes = t.Position.Line, 0
		if len(s.flow) == 0 {
			for c := range s.block {
				if c > column {
					delete(s.block, c)
				}
			}
			s.block[column]++
			entries = s.block[column]
		}
	}
	switch t.Type {
	case token.SequenceStartType, token.MappingStartType:
		s.flow = append(s.flow, 1)
	case token.SequenceEndType, token.MappingEndType:
		s.flow = s.flow[:max(0, len(s.flow)-1)]
	case token.CollectEntryType:
		if n := len(s.flow); n > 0 {
			s.flow[n-1]++
			entries = s.flow[n-1]
		}
	case token.SequenceEntryType:
		s.dashes++
	}
	return len(s.flow) + s.dashes + t.Position.IndentLevel, entries
}
