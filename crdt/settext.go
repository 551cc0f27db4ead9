package crdt

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// In the text format, which all releases read, a definition ends with up to 64 bytes of words, in
// this order:
//
//	plan                            Settings.PlanEntry; no other word of Settings may accompany it
//	in_flight                       Settings.InFlight
//	counts=tokens                   Settings.Amount
//	…                               Settings.UnknownWords
//	sized_by=caller most=100        Settings.MaxRate
//	exempt=10.0.0.0/8,::/64         Settings.Exempt
//	window=5h, or starts=17         a Window that the first release does not have
//	warn_at=90,95                   WarnMore
//
// A node passes on words that it does not know, and answers 501 for the limit. Definition.Later
// shows the words of Settings to Go programs. The format is frozen: new settings get a tag in
// settags.go.
const (
	maxWords = 64 // bytes
	planWord = "plan"
)

// Normalize makes Settings and the deprecated field Later agree. If Later was changed since the
// last call, Settings is parsed from it. Otherwise Later is updated from Settings. NewSet
// normalizes its copy of each definition.
func (d *Definition) Normalize() {
	parsed := parseWords(d.Later)
	switch {
	case d.Later != d.normalized:
		d.Settings = parsed
	case !d.sameKnown(parsed): // leave equivalent text as it is spelled, so that the set's hash does not change
		d.Later = d.words()
	}
	d.normalized = d.Later
}

// words returns the settings as text. parseWords is the reverse.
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

// text returns the words that end a normalized definition in the text format.
func (d *Definition) text() string {
	var words []string
	if d.Later != "" {
		words = append(words, d.Later)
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

// setText is the reverse of text. It parses the window and the warning thresholds, and stores the
// other words in Later for Normalize to parse. If the result would not encode to the same text
// again, a later version wrote it. In that case the whole text is stored in Later, where the window
// and the thresholds count as unknown words, so that the set's encoding does not change.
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
	read.Later = strings.Join(rest, " ")
	asWritten := read.Window.fixed() == d.Window && read.text() == text
	d.Later = text
	if asWritten && read.warnsInOrder() && (d.Rate == Rate{} || read.Window == NoWindow) {
		*d = read
	}
}

// fitText reports whether the normalized definitions can be encoded in the text format. If they do
// not fit as written, it rewrites their Later fields in the canonical spelling and checks again. A
// node that receives the tagged format only knows the canonical spelling, and must choose the same
// format.
func fitText(defs []Definition) bool {
	tooLarge := func(d Definition) bool { return d.needsTags() || len(d.text()) > maxWords }
	smallGroups := largestGroup(defs) <= MaxGroup
	if smallGroups && !slices.ContainsFunc(defs, tooLarge) {
		return true
	}
	for i := range defs {
		d := &defs[i]
		d.Later = d.words()
		d.normalized = d.Later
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
