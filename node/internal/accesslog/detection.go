package accesslog

import (
	"fmt"
	"maps"
	"slices"
)

// detection is a format in which a log has had a request.
type detection struct {
	format  string
	isJSON  bool
	missing []string // the names in Config.Fields that no line of this format has supplied
}

// noteFormat records the format of a line with a request, and the fields that it supplies.
func (p *parser) noteFormat(rec record) {
	var d detection
	supplies := func(string) bool { return false }
	switch rec := rec.(type) {
	case *formatRecord: // declared, and compileFormat has checked its fields
		return
	case *haproxyRecord:
		d.format = "HAProxy"
	case *envoyRecord:
		d.format = "Envoy or Istio text"
	case *textRecord:
		d.format = "common or combined"
		supplies = func(name string) bool { return rec.fields[name] == RemoteUser && name != "time" && name != "status" }
		p.hasGuessed = p.hasGuessed || rec.isGuess
	case *jsonRecord:
		d = detection{format: rec.format.name, isJSON: true}
		supplies = func(name string) bool { return rec.attribute(name, nil).Exists() }
	}
	i := slices.IndexFunc(p.detected, func(known detection) bool { return known.format == d.format })
	if i < 0 {
		i = len(p.detected)
		d.missing = slices.Sorted(maps.Keys(p.cfg.Fields))
		p.detected = append(p.detected, d)
	}
	p.detected[i].missing = slices.DeleteFunc(p.detected[i].missing, supplies)
}

// Formats returns the names of the formats detected so far. There are none with Config.Format.
func (s *Stream) Formats() (names []string) {
	for _, d := range s.parser.detected {
		names = append(names, d.format)
	}
	return names
}

// Warnings returns how the lines so far may have been misread. The texts contain nothing from the
// log, so their number is bounded.
func (s *Stream) Warnings() (all []string) {
	p := s.parser
	if p.hasGuessed {
		all = append(all, "some lines have two fields that could hold the client's address, and the likelier one was used; "+
			"to be sure, pass nginx's log_format with --format")
	}
	for _, d := range p.detected {
		text := "--field %s=%s has no effect, as the %s format cannot supply it; name the variables of a line with --format"
		if d.isJSON {
			text = "--field %s=%s: no line of %s has had that field; check its path"
		}
		for _, name := range d.missing {
			all = append(all, fmt.Sprintf(text, name, p.cfg.Fields[name], d.format))
		}
	}
	return all
}
