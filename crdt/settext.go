package crdt

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// In the text format, a definition ends with up to 64 bytes of words, in this order:
//
//	plan                            Settings.PlanEntry; no other word of Settings may accompany it
//	in_flight                       Settings.InFlight
//	counts=tokens                   Settings.Amount
//	…                               Settings.UnknownWords
//	sized_by=caller most=100        Settings.MaxRate
//	exempt=10.0.0.0/8,::/64         Settings.Exempt
//	window=5h, or starts=17         a Window that has no number of its own
//	warn_at=90,95                   WarnMore
//
// A node passes on words that it does not know, and answers 501 for the limit. The format is frozen:
// new settings get a tag in settags.go. Which sets use it is frozen too, because a set has only one
// encoding, and DecodeSet rejects any other.
const (
	maxWords     = 64 // bytes
	maxTextGroup = 16 // limits of a group
	planWord     = "plan"
)

// setWords parses Settings from text, and keeps a spelling that is not canonical.
func (d *Definition) setWords(text string) {
	d.Settings = parseWords(text)
	d.spelling = ""
	if text != d.words() {
		d.spelling = text
	}
}

// spelledWords returns Settings as setWords got them, unless they have been changed since.
func (d *Definition) spelledWords() string {
	if d.spelling != "" && d.sameKnown(parseWords(d.spelling)) {
		return d.spelling
	}
	return d.words()
}

// words returns the settings in their canonical spelling. parseWords is the reverse.
func (s *Settings) words() string {
	var words []string
	if s.PlanEntry {
		words = append(words, planWord)
	}
	if s.InFlight {
		words = append(words, "in_flight")
	}
	if s.Amount != "" {
		words = append(words, "counts="+s.Amount)
	}
	if s.UnknownWords != "" {
		words = append(words, s.UnknownWords)
	}
	if s.MaxRate != (Rate{}) {
		words = append(words, "sized_by=caller most="+s.MaxRate.String())
	}
	if len(s.Exempt) > 0 {
		nets := make([]string, len(s.Exempt))
		for i, net := range s.Exempt {
			nets[i] = net.String()
		}
		words = append(words, "exempt="+strings.Join(nets, ","))
	}
	return strings.Join(words, " ")
}

func parseWords(text string) (s Settings) {
	if text == planWord {
		return Settings{PlanEntry: true}
	}
	var unknown []string
	for word := range strings.FieldsSeq(text) {
		var err error
		name, value, _ := strings.Cut(word, "=")
		switch {
		case name == "counts" && value != "":
			s.Amount = value
		case word == "in_flight":
			s.InFlight = true
		case word == "sized_by=caller": // implied by the word most=
		case name == "most":
			s.MaxRate, err = ParseRate(value)
		case name == "exempt":
			s.Exempt, err = parseNetworks(value)
		default:
			unknown = append(unknown, word)
		}
		if err != nil {
			unknown = append(unknown, word)
		}
	}
	s.UnknownWords = strings.Join(unknown, " ")
	return s
}

func parseNetworks(text string) (nets []netip.Prefix, err error) {
	for part := range strings.SplitSeq(text, ",") {
		net, err := netip.ParsePrefix(part)
		if err != nil {
			return nil, err
		}
		nets = append(nets, net)
	}
	return nets, nil
}

// text returns the words that end a definition in the text format.
func (d *Definition) text() string {
	var words []string
	if spelled := d.spelledWords(); spelled != "" {
		words = append(words, spelled)
	}
	switch {
	case d.Interval().Length() > 0:
		words = append(words, "window="+d.Interval().String())
	case d.Window.Starts() > 0:
		words = append(words, "starts="+strconv.Itoa(d.Window.Starts()))
	}
	for i, share := range d.WarnMore {
		if i == 0 {
			words = append(words, "warn_at="+strconv.Itoa(int(share)))
		} else {
			words[len(words)-1] += "," + strconv.Itoa(int(share))
		}
	}
	return strings.Join(words, " ")
}

// setText is the reverse of text. It parses the window and the warning thresholds, and leaves the
// other words to setWords. If the result would not encode to the same text again, setWords gets the
// whole text. The window and the thresholds then count as unknown words, so that the set's encoding
// does not change.
func (d *Definition) setText(text string) {
	read := *d
	var rest []string
	for word := range strings.SplitSeq(text, " ") {
		name, value, _ := strings.Cut(word, "=")
		switch name {
		case "window":
			read.Window, _ = ParseWindow(value)
		case "starts":
			read.Window = parseStarts(value)
		case "warn_at":
			for share := range strings.SplitSeq(value, ",") {
				n, _ := strconv.ParseUint(share, 10, 8)
				read.WarnMore = append(read.WarnMore, uint8(n))
			}
		default:
			rest = append(rest, word)
		}
	}
	read.setWords(strings.Join(rest, " "))
	asWritten := read.Window.fixed() == d.Window && read.text() == text
	d.setWords(text)
	if asWritten && read.warnsInOrder() && (d.Rate == Rate{} || read.Window == NoWindow) {
		*d = read
	}
}

// fitText reports whether the definitions can be encoded in the text format. If they do not fit as
// spelled, it changes them to the canonical spelling and checks again. A node that receives the
// tagged format only knows the canonical spelling, and must choose the same format.
func fitText(defs []Definition) bool {
	tooLarge := func(d Definition) bool { return d.needsTags() || len(d.text()) > maxWords }
	smallGroups := largestGroup(defs) <= maxTextGroup
	if smallGroups && !slices.ContainsFunc(defs, tooLarge) {
		return true
	}
	for i := range defs {
		defs[i].spelling = ""
	}
	return smallGroups && !slices.ContainsFunc(defs, tooLarge)
}

func largestGroup(defs []Definition) (most int) {
	sizes := map[string]int{}
	for i := range defs {
		for _, name := range defs[i].Groups {
			sizes[name]++
			most = max(most, sizes[name])
		}
	}
	return most
}
