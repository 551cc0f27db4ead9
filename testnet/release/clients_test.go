package release_test

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// clientPackages has a function for each client package that lists its API in a checkout. The
// heading of a section is a name. Its lines are what programs may assume about that name, such as
// that it is optional.
var clientPackages = map[string]func(t *testing.T, root string) []section{"npm": listNPM, "python": listPython}

// The npm and Python packages keep the exports, methods, options and result fields that the last
// release's manual shows.
func TestClientPackagesKeepTheirNames(t *testing.T) {
	seeds.SkipSlow(t)
	for name, list := range clientPackages {
		t.Run(name, func(t *testing.T) {
			if *record {
				root := released.Source(t, released.Last)
				keeps(t, name, documented(t, root, name, list(t, root)))
				return
			}
			keeps(t, name, list(t, "../.."))
		})
	}
}

// otherLanguages matches the pages that say nothing about a package.
var otherLanguages = map[string]*regexp.Regexp{
	"npm":    regexp.MustCompile(`/(go|python|python/README)\.md$`),
	"python": regexp.MustCompile(`/(go|javascript|workers|js/README)\.md$`),
}

// documented returns the part of a package's API whose names the manual in a checkout shows.
func documented(t *testing.T, root, name string, api []section) []section {
	var shown []string
	for _, pattern := range []string{"README.md", "cmd/openclaw-edge/docs/*.md", "cmd/openclaw-edge/docs/*/*.md", "node/client/*/README.md"} {
		pages, _ := filepath.Glob(filepath.Join(root, pattern)) // the patterns are valid
		for _, page := range slices.DeleteFunc(pages, otherLanguages[name].MatchString) {
			shown = append(shown, quotedNames(readFile(t, page))...)
		}
	}
	return slices.DeleteFunc(api, func(s section) bool { return !slices.Contains(shown, nameIn(s.head)) })
}

// listPython lists the API of the Python package, and the options of the LiteLLM callback.
func listPython(t *testing.T, root string) []section {
	tier.Tool(t, "python3")
	list := exec.Command("python3", "testdata/python_api.py", root)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		t.Fatal("python_api.py: ", err)
	}
	var api map[string][]string
	if err := json.Unmarshal(out, &api); err != nil {
		t.Fatal(err)
	}
	return sortedSections(api)
}

func sortedSections(api map[string][]string) (all []section) {
	for _, name := range slices.Sorted(maps.Keys(api)) {
		all = append(all, section{name, slices.Compact(slices.Sorted(slices.Values(api[name])))})
	}
	return all
}

// listNPM lists the API of the npm package. It reads the type declarations, which npm run check
// compares with the source. Types are expanded where they are used, so the option cost of
// Client.take is openclaw-edge:Client.take.cost.
func listNPM(t *testing.T, root string) []section {
	dir := filepath.Join(root, "node/client/js")
	var manifest struct {
		Name    string
		Exports map[string]struct{ Types string }
	}
	if err := json.Unmarshal([]byte(readFile(t, filepath.Join(dir, "package.json"))), &manifest); err != nil {
		t.Fatal(err)
	}
	l := npmLister{t: t, api: map[string][]string{}, opaque: map[declaration]bool{}}
	exports := map[string]declaration{}
	for subpath, files := range manifest.Exports {
		entry := manifest.Name + strings.TrimPrefix(subpath, ".")
		l.api[entry] = nil
		scope, exported := parseDeclarations(t, filepath.Join(dir, files.Types))
		for _, name := range exported {
			exports[entry+":"+name] = scope[name]
			l.opaque[scope[name]] = scope[name].kind == "class"
		}
	}
	for name, d := range exports {
		l.api[name] = []string{d.kind}
		if m := tsBaseClass.FindStringSubmatch(d.text); m != nil {
			l.api[name] = append(l.api[name], m[1])
		}
		l.addMembers(name, d)
	}
	return sortedSections(l.api)
}

// declaration is a top-level statement of a .d.ts file. Its text begins after the name.
type declaration struct{ file, kind, text string }

// These expressions rely on the layout of tsc's output: one member on each line, indented by four
// spaces for each level.
var (
	tsComment     = regexp.MustCompile(`(?s)/\*.*?\*/`)
	tsStatement   = regexp.MustCompile(`(?m)^\w.*(?:\n(?:[ }].*)?$)*`)
	tsDeclaration = regexp.MustCompile(`(?s)^(export )?(?:declare )?(class|const|function|interface|let|type) (\w+)(.*)`)
	tsBaseClass   = regexp.MustCompile(`^ (extends \w+)`)
	tsImport      = regexp.MustCompile(`^(import|export) \{ ([\w$]+(?:, [\w$]+)*) \} from "(\..*)\.js";`)
	tsMember      = regexp.MustCompile(`^(?:(?:static|readonly|get|set) )*([\w$]+|"[^"]*")(\??)[:(<;]`)
	tsReference   = regexp.MustCompile(`import\("([^"]*?)(?:\.js)?"\)\.(\w+)|"[^"]*"|\b[A-Z]\w*`)
)

// parseDeclarations returns the declarations that are in scope in a .d.ts file, and the names that
// it exports.
func parseDeclarations(t *testing.T, file string) (scope map[string]declaration, exported []string) {
	scope = map[string]declaration{}
	for _, statement := range tsStatement.FindAllString(tsComment.ReplaceAllString(readFile(t, file), ""), -1) {
		if m := tsDeclaration.FindStringSubmatch(statement); m != nil {
			scope[m[3]] = declaration{file, m[2], scope[m[3]].text + m[4]} // overloads share a name
			if m[1] != "" {
				exported = append(exported, m[3])
			}
		} else if m := tsImport.FindStringSubmatch(statement); m != nil {
			other, _ := parseDeclarations(t, filepath.Join(filepath.Dir(file), m[3]+".d.ts"))
			for name := range strings.SplitSeq(m[2], ", ") {
				scope[name] = other[name]
				if m[1] == "export" {
					exported = append(exported, name)
				}
			}
		} else if strings.TrimSpace(statement) != "export {};" {
			t.Fatalf("%s: extend parseDeclarations to read this statement:\n%s", file, statement)
		}
	}
	return scope, exported
}

// npmLister collects the API of the npm package.
type npmLister struct {
	t      *testing.T
	api    map[string][]string
	opaque map[declaration]bool // not expanded where they are used: exported classes, and the types that are being expanded
}

// addMembers lists the members of a declaration, and of the types that it uses. Each listed name
// starts with the parameter owner.
func (l npmLister) addMembers(owner string, d declaration) {
	exportedClass := l.opaque[d]
	l.opaque[d] = true
	defer func() { l.opaque[d] = exportedClass }()
	scope, _ := parseDeclarations(l.t, d.file)
	names := []string{owner} // by level of indentation; "" for a member that programs cannot name
	for line := range strings.Lines(d.text) {
		text := strings.TrimSpace(line)
		if text == "" {
			continue
		}
		level := strings.Index(line, text) / 4
		if level > 0 && text[0] != '}' {
			names = append(names[:level], "")
			if m := tsMember.FindStringSubmatch(text); m != nil && names[level-1] != "" && (m[1] != "constructor" || exportedClass) {
				name := names[level-1] + "." + m[1]
				names[level], text = name, text[len(m[0]):]
				l.api[name] = slices.Clip(l.api[name]) // creates the entry
				if m[2] != "" {
					l.api[name] = append(l.api[name], "optional")
				}
			}
		}
		if names[level] != "" {
			l.addReferences(names[level], text, d.file, scope)
		}
	}
}

// addReferences lists the string literals in a line of a file, and the members of the types that
// the line uses. Each listed name starts with the parameter owner.
func (l npmLister) addReferences(owner, line, file string, scope map[string]declaration) {
	for _, m := range tsReference.FindAllStringSubmatch(line, -1) {
		used, ok := scope[m[0]]
		switch {
		case strings.HasPrefix(m[1], "."):
			other, _ := parseDeclarations(l.t, filepath.Join(filepath.Dir(file), m[1]+".d.ts"))
			used, ok = other[m[2]]
		case m[0][0] == '"':
			l.api[owner] = append(l.api[owner], m[0])
		}
		if ok && !l.opaque[used] {
			l.addMembers(owner, used)
		}
	}
}
