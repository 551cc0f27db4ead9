package crdt

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"
)

// MaxExempt is the maximum number of exempt networks of one limit.
const MaxExempt = 4000

// Settings describes what a limit counts and for whom. The zero value counts the requests of all
// callers. The struct holds exactly the settings that parseWords reads from the frozen text
// format, so add new settings to Definition instead.
type Settings struct {
	Amount    string         // counts: the name of an amount that each call supplies; "": requests
	InFlight  bool           // in_flight: a concurrency limit, which counts open reservations and has no buckets
	MaxRate   Rate           // sized_by: the highest rate that a caller may supply; zero: the limit has its own size
	Exempt    []netip.Prefix // exempt: these networks are not limited
	PlanEntry bool           // the definition is a plan's capacity and rate for a limit, see OfPlan

	// UnknownWords are settings in text form that this version does not implement, separated by spaces.
	UnknownWords string

	unknownFields []field  // written by a later version, and passed on unchanged
	exempt        networks // index of Exempt, built by NewSet
}

// Unknown describes the settings that this version does not implement, or returns "" if there are
// none. Such a limit must not be enforced.
func (s *Settings) Unknown() string {
	text := s.UnknownWords
	for _, f := range s.unknownFields {
		text = strings.TrimSpace(fmt.Sprintf("%s setting #%d", text, f.tag))
	}
	return text
}

// ExemptsNetwork reports whether one of the exempt networks contains all of net. The definition
// must come from a Set, because NewSet builds the index that is searched.
func (s *Settings) ExemptsNetwork(net netip.Prefix) bool { return s.exempt.contain(net) }

// sameKnown reports whether the exported fields are equal.
func (s *Settings) sameKnown(o Settings) bool {
	sameKind := s.Amount == o.Amount && s.InFlight == o.InFlight && s.MaxRate == o.MaxRate && s.PlanEntry == o.PlanEntry
	return sameKind && slices.Equal(s.Exempt, o.Exempt) && s.UnknownWords == o.UnknownWords
}

// problem returns why the settings are invalid, or "".
func (s *Settings) problem() string {
	unknown := parseWords(s.UnknownWords)
	switch {
	case len(s.Amount) > MaxName || strings.ContainsFunc(s.Amount, unicode.IsSpace):
		return fmt.Sprintf("counts must be one word of at most %d bytes", MaxName)
	case len(s.Exempt) > MaxExempt:
		return fmt.Sprintf("exempt has %d networks, the maximum is %d", len(s.Exempt), MaxExempt)
	case slices.ContainsFunc(s.Exempt, func(net netip.Prefix) bool { return !net.IsValid() }):
		return "exempt has an invalid network"
	case s.PlanEntry && !s.sameKnown(Settings{PlanEntry: true}):
		return "a plan can only change the capacity and the rate"
	case len(s.UnknownWords) > maxWords || !unknown.PlanEntry && unknown.UnknownWords != s.UnknownWords:
		return "unknown setting"
	}
	return ""
}
