package setup

import (
	"strconv"
	"strings"
)

// A list renders a part of a file that depends on the nodes.
type list func([]node) string

// addresses returns a YAML sequence.
func addresses(nodes []node, port int) string {
	var items []string
	for _, n := range nodes {
		items = append(items, strconv.Quote(n.address(port)))
	}
	return "[" + strings.Join(items, ", ") + "]"
}

// relist updates the lists in a text. It replaces only what the last run rendered, byte for byte,
// so it cannot lose an edit. It returns the lists that it did not find, as they should be now.
func (g *generator) relist(text string, lists ...list) (updated, missing string) {
	for _, render := range lists {
		old, next := render(g.before.Nodes), render(g.Nodes)
		hasOld, hasNext := strings.Contains(text, old), strings.Contains(text, next)
		switch {
		case old == next:
		case hasNext && (!hasOld || len(next) > len(old)): // the longer one can contain the shorter one
		case hasOld:
			text = strings.Replace(text, old, next, 1)
		default:
			missing += next
		}
	}
	return text, missing
}

// maintain creates a file with the given text, or updates the lists in the existing file. The file
// is private, because edits may add secrets.
func (g *generator) maintain(name, text string, lists ...list) {
	if _, exists := g.dir.read(name); exists {
		text = g.dir.readText(name)
	}
	text, missing := g.relist(text, lists...)
	if missing != "" {
		g.warn("%s: its list of nodes was edited, so update it yourself before you copy it:\n%s", g.dir.path(name), strings.TrimRight(missing, "\n"))
	}
	g.dir.write(name, text, private)
}
