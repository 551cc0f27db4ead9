package envoyconv

import (
	"bytes"
	"fmt"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
)

const maxOutput = 1 << 20 // the largest config file that a node reads

// output is a config, with the position in the input that each of its lines comes from.
type output struct {
	bytes.Buffer
	sources []position
}

func (o *output) line(from position, format string, args ...any) {
	fmt.Fprintf(o, format+"\n", args...)
	o.sources = append(o.sources, from)
}

func (c *converter) print() []byte {
	c.nameLimits()
	var o output
	first := c.domains[0].at
	o.line(first, "version: 1")
	o.line(first, "")
	o.line(first, "limits:")
	for _, d := range c.domains {
		for _, r := range d.rules {
			if r.counts() {
				o.line(r.at, "  - {%s}  # %s", limitFieldsOf(&r), comment(position{filepath.Base(r.at.file), r.at.line}.String()))
			}
		}
	}
	o.line(first, "  # Upper bounds for limit overrides. If Envoy sends none, you can remove this limit and envoy.overrides.")
	o.line(first, "  - {name: %s, sized_by: caller, capacity: %d, refill_rate: %d}", overridesLimit, uint32(math.MaxUint32), crdt.MaxRate)
	o.line(first, "")
	o.line(first, "envoy:")
	o.line(first, "  overrides: %s", overridesLimit)
	o.line(first, "  domains:")
	for _, d := range c.domains {
		if len(d.rules) == 0 {
			o.line(d.at, "    %s: []", scalar(d.name))
			continue
		}
		o.line(d.at, "    %s:", scalar(d.name))
		for _, r := range d.rules {
			o.line(r.at, "      - {%s}", ruleFieldsOf(&r, c.replaced(d, &r)))
			if o.Len() > maxOutput {
				break
			}
		}
	}
	header := "# Converted from a config of envoyproxy/ratelimit.\n"
	for _, n := range c.notes {
		header += "# " + comment(n.where()+": "+n.text) + "\n"
	}
	if len(header)+o.Len() > maxOutput {
		c.fail(o.sources[len(o.sources)-1], "the converted config is larger than %d MiB, which is the maximum", maxOutput>>20)
	}
	if len(c.errs) == 0 {
		c.verify(&o)
	}
	return append([]byte(header), o.Bytes()...)
}

func limitFieldsOf(r *rule) string {
	text := fmt.Sprintf("name: %s, capacity: %d, window: %s", scalar(r.limit.ours), r.limit.requests, r.limit.window)
	if r.limit.shadow {
		text += ", shadow: true"
	}
	// The key of a limit without a key setting has the name "key". A descriptor entry of that name
	// would then select the bucket on its own, and the other entries would be ignored. To prevent
	// that, give the key a name that no entry has. A credential needs a key setting for its hash.
	hash := ""
	if slices.ContainsFunc(r.Match, func(e config.EnvoyEntry) bool { return e.HasCredential() }) {
		hash = ", hash: true"
	}
	if hash != "" || len(r.Match) > 1 && slices.ContainsFunc(r.Match, func(e config.EnvoyEntry) bool { return strings.EqualFold(e.Key, "key") }) {
		name := "X-Envoy-Descriptor"
		for slices.ContainsFunc(r.Match, func(e config.EnvoyEntry) bool { return strings.EqualFold(e.Key, name) }) {
			name += "s"
		}
		text += ", key: {header: " + name + hash + "}"
	}
	return text
}

// written returns an entry as it is written to the node config. A value with leading or trailing
// white space becomes a pattern, because only patterns keep that white space.
func written(e config.EnvoyEntry) config.EnvoyEntry {
	if e.Value != strings.TrimSpace(e.Value) && !strings.Contains(e.Value, "*") {
		e.Value, e.Pattern = "", e.Value
	}
	return e
}

func ruleFieldsOf(r *rule, replaces []string) string {
	var entries []string
	for _, e := range r.Match {
		text := "key: " + scalar(e.Key)
		switch e = written(e); {
		case e.Value != "":
			text += ", value: " + scalar(e.Value)
		case e.Shared:
			text += ", pattern: " + scalar(e.Pattern) + ", shared: true"
		case e.Pattern != "":
			text += ", pattern: " + scalar(e.Pattern)
		}
		entries = append(entries, "{"+text+"}")
	}
	text := "match: [" + strings.Join(entries, ", ") + "]"
	switch {
	case r.Prefix:
		text += ", prefix: true, exempt: true"
	case r.limit == nil:
		text += ", exempt: true"
	case r.limit.unlimited:
		text += ", unlimited: true"
	case r.limit.shadow:
		text += ", limit: " + scalar(r.limit.ours) + ", report_shadow: true"
	default:
		text += ", limit: " + scalar(r.limit.ours)
	}
	for i, name := range replaces {
		replaces[i] = scalar(name)
	}
	if len(replaces) > 0 {
		text += ", replaces: [" + strings.Join(replaces, ", ") + "]"
	}
	return text
}

var (
	plain    = regexp.MustCompile(`^[A-Za-z/][A-Za-z0-9_./-]*$`)
	reserved = regexp.MustCompile(`^(?i:true|false|null|yes|no|on|off|y|n)$`)
)

// scalar returns a string in YAML, quoted unless every YAML version reads it as that string.
func scalar(text string) string {
	if plain.MatchString(text) && !reserved.MatchString(text) {
		return text
	}
	return strconv.Quote(text)
}

// comment replaces unprintable characters, so that text, which may contain a file name, fits in a
// one-line YAML comment.
func comment(text string) string {
	return strings.Map(func(r rune) rune {
		if !strconv.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}

// verify parses the generated config as a node would. Anything that a node would reject or read
// differently is reported as an error at the input position that it came from.
func (c *converter) verify(o *output) {
	got, problems, err := config.Parse("", o.Bytes())
	if err != nil {
		problems = strings.Split(err.Error(), "\n")
	}
	for _, problem := range problems {
		var line, column int
		_, _ = fmt.Sscanf(problem, ":%d:%d:", &line, &column) // without a position, it is reported at the first line
		_, problem, _ = strings.Cut(problem, ": ")
		c.fail(o.sources[min(max(1, line), len(o.sources))-1], "cannot be converted: %s", problem)
	}
	if len(problems) > 0 {
		return
	}
	for _, d := range c.domains {
		rules := got.Envoy[d.name] // rules[0] is the rule for limit overrides
		if len(rules) != 1+len(d.rules) {
			c.fail(d.at, "cannot be converted: a node config cannot express the domain %q", d.name)
			continue
		}
		for i, r := range d.rules {
			if !slices.EqualFunc(r.Match, rules[1+i].Match, func(a, b config.EnvoyEntry) bool { return written(a) == b }) {
				c.fail(r.at, "cannot be converted: a node config cannot express a key or value of this descriptor; remove its white space or control characters")
			}
		}
	}
}
