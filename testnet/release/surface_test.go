package release_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
)

var record = flag.Bool("record", false, "write the lists in testdata/surface from the last release's own program")

const changelog = "cmd/openclaw-edge/docs/changelog.md"

// surfaceFile returns the path of a file that describes what the last release promises.
func surfaceFile(name string) string {
	return filepath.Join("testdata", "surface", released.Last, name)
}

// binaryUnderTest returns today's program, or the release's own while it is being recorded.
func binaryUnderTest(t *testing.T) string {
	if *record {
		return released.Binary(t, released.Last)
	}
	return process.Binary(t)
}

// section is a part of a list: a command with its flags, or a request with its response. In
// testdata/surface the lines below the heading are indented.
type section struct {
	head  string
	lines []string
}

// keeps fails the test if today's list lacks something that the release's list has, unless that
// break is announced. Additions are allowed.
func keeps(t *testing.T, list string, today []section) {
	t.Helper()
	if *record {
		var text strings.Builder
		for _, s := range today {
			fmt.Fprintln(&text, strings.Join(append([]string{s.head}, s.lines...), "\n\t"))
		}
		writeFile(t, surfaceFile(list+".txt"), text.String())
	}
	there := map[string][]string{}
	for _, s := range today {
		there[s.head] = append(there[s.head], s.lines...)
	}
	for _, s := range readList(t, list) {
		lines, exists := there[s.head]
		if !exists {
			requireAnnounced(t, s.head, nameIn(s.head))
			continue
		}
		for _, line := range s.lines {
			if !slices.Contains(lines, line) {
				requireAnnounced(t, s.head+": "+line, nameOfLine(s.head, line))
			}
		}
	}
}

var (
	word     = regexp.MustCompile(`-{0,2}[A-Za-z_][\w-]*`)
	codeSpan = regexp.MustCompile("(?s)```.*?```|`[^`]+`")

	subcommand = regexp.MustCompile(`^[a-z]+ [a-z]+$`)

	// specialMethod matches a Python method such as __init__, which goes by the name of its class.
	specialMethod = regexp.MustCompile(`\.__\w+__`)

	// route matches the start of a request's path, such as /v1/take.
	route = regexp.MustCompile(`/(?:v1|-)/[\w-]+`)

	// namedLine matches the lines that have a name of their own: a flag, a variable, a header, a
	// label or a field of a response.
	namedLine = regexp.MustCompile(`^(--[\w-]+)|^\$?(OPENCLAW_\w+)|^([\w-]+)[:=]|^\S*\.(\w+)(?:\[])*(?: \w+)?$`)
)

// nameIn returns the name that a heading is about.
func nameIn(head string) string {
	if path := route.FindString(head); path != "" {
		return path
	}
	first, rest, _ := strings.Cut(head, " ")
	if subcommand.MatchString(head) {
		return rest
	}
	words := word.FindAllString(specialMethod.ReplaceAllString(first, ""), -1)
	return words[len(words)-1]
}

// nameOfLine returns the name that a line is about, which may be that of its heading.
func nameOfLine(head, line string) string {
	if m := namedLine.FindStringSubmatch(line); m != nil {
		return strings.Join(m[1:], "")
	}
	return nameIn(head)
}

// quotedNames returns the names and routes in the code spans and blocks of a Markdown page.
func quotedNames(page string) []string {
	quoted := strings.Join(codeSpan.FindAllString(page, -1), " ")
	return append(word.FindAllString(quoted, -1), route.FindAllString(quoted, -1)...)
}

// requireAnnounced fails the test because a promise is broken, unless the changelog has announced
// its name since the last release, or accepted.txt has the whole promise.
func requireAnnounced(t *testing.T, promise, name string) {
	t.Helper()
	unreleased, _, _ := strings.Cut(readFile(t, "../../"+changelog), "\n## `"+released.Last+"`")
	accepted := strings.Split(readFile(t, "accepted.txt"), "\n")
	if !slices.Contains(quotedNames(unreleased), name) && !slices.Contains(accepted, promise) {
		t.Errorf("gone or changed since %s: %s\nBring it back, or announce `%s` in %s.", released.Last, promise, name, changelog)
	}
}

// readList reads one of the release's lists.
func readList(t *testing.T, list string) (all []section) {
	t.Helper()
	for line := range strings.Lines(readFile(t, surfaceFile(list+".txt"))) {
		line = strings.TrimSuffix(line, "\n")
		if rest, ok := strings.CutPrefix(line, "\t"); ok {
			last := &all[len(all)-1]
			last.lines = append(last.lines, rest)
		} else {
			all = append(all, section{head: line})
		}
	}
	return all
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
