package setup

import (
	"cmp"
	"strings"
)

// releasedTemplates has the digests of the files that 57bd7ac has generated, because its
// directories have none.
var releasedTemplates = map[string]string{
	"monitoring/alertmanager.yml":           "ef8695f41cb10c7a0c70f89f1fc59913",
	"monitoring/grafana/openclaw-edge.json": "d599108bb9d6ab93fe63e543d28a9e10",
	"monitoring/rules/buckets.yml":          "ed4eef5cd19dbc9079494bf824cf4351",
	"monitoring/rules/cluster.yml":          "9699e544df52dfbd335137ff391f7b28",
	"monitoring/rules/data.yml":             "555bd9974917c5c8141228a5ab13f97f",
	"monitoring/rules/majority.yml":         "b4722655355ffe0e0f075c5bd2c91582",
	"monitoring/rules/recording.yml":        "4b11855c8e6981e02df0c2960c791177",
	"monitoring/rules/stores.yml":           "3c164a55b8e16f7f31e23a56c158eb42",
	"monitoring/rules/strict.yml":           "5357f278edb019f0c992fa19e99221bb",
	"monitoring/templates/openclaw.tmpl":    "d0d09f23cf987ba8f42379d08085973a",
}

// generate writes a file that init derives from its own release, unless it was edited. A file with
// lists of nodes is meant to be edited, and gets those updated.
func (g *generator) generate(name, text string, lists ...list) {
	template := func(text string) string {
		for _, render := range lists {
			text = strings.Replace(text, render(g.Nodes), "", 1)
		}
		return digest(text)
	}
	last := cmp.Or(g.before.Templates[name], releasedTemplates[name])
	g.Templates[name] = template(text)
	_, exists := g.dir.read(name)
	existing, _ := g.relist(g.dir.readText(name), lists...)
	mode := public
	if len(lists) > 0 {
		mode = private
	}
	const advice = "to get the new one, move yours away, and run init again"
	switch {
	case !exists || existing == text || template(existing) == last:
		g.dir.write(name, text, mode)
	case len(lists) == 0:
		g.warn("%s was edited, and differs from that of this release; %s", g.dir.path(name), advice)
	default:
		if last != "" && last != template(text) {
			g.warn("%s keeps your edits, but this release has changed its original; %s", g.dir.path(name), advice)
		}
		g.maintain(name, text, lists...)
	}
}
