package release_test

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
)

const additionsFile = "testnet/release/additions.txt"

// Every public name that the last release lacks is listed in additions.txt, and nothing else is. A
// released name can never be removed, so adding one must be a decision. For that reason, no flag or
// variable makes this test write the file.
func TestAdditionsAreListed(t *testing.T) {
	seeds.SkipSlow(t)
	last := surface{releases[len(releases)-1]}
	listed := readAdditions(t)
	t.Run("go", func(t *testing.T) {
		if testing.Short() {
			t.Skip("compiles all packages; run without -short")
		}
		today := slices.Collect(maps.Keys(listAPI(t, "../..")))
		checkAdditions(t, "go", goNames(t, headings(last.read(t, "go"))), goNames(t, today), listed["go"],
			"Put each under internal/ or unexport it. A method or field is also public in every type that embeds or aliases its type, "+
				"and an internal type is public if an exported name uses it.")
	})
	for name, list := range clientPackages {
		t.Run(name, func(t *testing.T) {
			checkAdditions(t, name, headings(last.read(t, name)), headings(list(t, "../..")), listed[name],
				"Do not export them, or make them private: with # in JavaScript, with _ in Python.")
		})
	}
}

// checkAdditions compares the names that were added in one language with those that are listed.
// advice says how to hide a name.
func checkAdditions(t *testing.T, language string, released, today, listed []string, advice string) {
	t.Helper()
	report := func(names []string, problem, remedy string) {
		t.Helper()
		if len(names) > 0 {
			prefix := "\n\t" + language + " "
			t.Errorf("%s:%s%s\n%s", problem, prefix, strings.Join(names, prefix), remedy)
		}
	}
	report(without(without(today, released), listed), "these names are new in the public API, and cannot be removed once they are released",
		advice+"\nIf users are meant to use them, add these lines to "+additionsFile+", below a comment with the reason.")
	report(without(listed, today), "these names are listed as additions, but do not exist", "Remove them from "+additionsFile+".")
	report(without(listed, without(listed, released)), "these names are listed as additions, but are in the last release",
		"Remove them from "+additionsFile+".")
}

// without returns the elements of the first slice that are not in the second, sorted and without
// duplicates.
func without(names, others []string) []string {
	rest := map[string]bool{}
	for _, name := range names {
		rest[name] = true
	}
	for _, name := range others {
		delete(rest, name)
	}
	return slices.Sorted(maps.Keys(rest))
}

// readAdditions returns the names in additions.txt by language. Blank lines separate groups, and
// each group begins with its reason.
func readAdditions(t *testing.T) map[string][]string {
	listed, hasReason := map[string][]string{}, false
	for i, line := range strings.Split(readFile(t, "../../"+additionsFile), "\n") {
		switch f := strings.Fields(line); {
		case len(f) == 0:
			hasReason = false
		case strings.HasPrefix(line, "#"):
			hasReason = hasReason || len(f) > 1
		case len(f) != 2 || f[0] != "go" && clientPackages[f[0]] == nil:
			t.Errorf("%s:%d: want go, npm or python and one name, not %q", additionsFile, i+1, line)
		default:
			if !hasReason {
				t.Errorf("%s:%d: %s has no reason; begin its group with a comment that says why it is public", additionsFile, i+1, f[1])
			}
			listed[f[0]] = append(listed[f[0]], f[1])
		}
	}
	return listed
}

func headings(sections []section) (all []string) {
	for _, s := range sections {
		all = append(all, s.head)
	}
	return all
}

var (
	// goName matches a line of go.txt. The groups that match are the parts of the name.
	goName = regexp.MustCompile(`^pkg (\S+), (?:package |method \(\*?(\w+)(?:\[.*?\])?\) (\w+)|` +
		`type (\w+)(?:\[.*?\])? (?:promoted )?field (\w+)|(?:const|var|func|type) (\w+))`)
	// inlineMember matches the methods of an interface and the fields of an unnamed struct, which
	// have no lines of their own.
	inlineMember = regexp.MustCompile(`(?:\{|, )([A-Z]\w*)[( ]`)
)

// goNames returns the names that lines of go.txt declare, such as node, node.New and node.Node.Take.
func goNames(t *testing.T, lines []string) (names []string) {
	for _, line := range lines {
		m := goName.FindStringSubmatch(withoutInternalDirs(line))
		if m == nil {
			t.Fatalf("no name in %q", line)
		}
		name := strings.Join(slices.DeleteFunc(m[1:], func(part string) bool { return part == "" }), ".")
		names = append(names, name)
		for _, member := range inlineMember.FindAllStringSubmatch(line, -1) {
			names = append(names, name+"."+member[1])
		}
	}
	return names
}
