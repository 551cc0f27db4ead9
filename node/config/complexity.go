package config

import (
	"fmt"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// Limits on the complexity of a config file. A running node parses the file whenever it changes,
// and the parser's cost grows with the square of the nesting depth and of the number of entries.
// Without these limits, 100 kB of "[" took 5 GB, and 160 kB of lines with only "k:" took a minute.
const (
	maxDepth   = 32      // the deepest real setting, an Envoy rule, has 7 levels
	maxEntries = 4_000   // per list or mapping; the longest real ones have 1,000 limits or 1,000 groups
	maxSigns   = 200_000 // commas, colons, brackets and lines; a file with 1,000 limits and 1,000 groups has 60,000
)

// tokenize splits a file into YAML tokens. If the file exceeds a complexity limit, it returns a
// message (tooMuch) and the position at which that happened.
func tokenize(text string) (tokens token.Tokens, tooMuch string, at position) {
	signs, line := 0, 1 // count before lexing, because the lexer allocates 250 bytes for each sign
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

// sizes tracks the nesting depth and the number of entries over a sequence of tokens.
type sizes struct {
	line, dashes int
	flow         []int       // the number of entries in each open bracket
	block        map[int]int // for each column, the number of lines that began in it since a line began further left
}

// add processes the next token. It returns the token's nesting depth, and the number of entries
// that its list or mapping has so far. The depth is the sum of the open brackets, the dashes on the
// current line (as in "- - -"), and the indentation level.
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
