package scenario

import (
	"embed"
	"fmt"
	"os"
	"strings"

	"github.com/openclaw/edge/node/config"
)

//go:embed stories
var files embed.FS

// names is the scenarios that come with the program.
func names() (list []string) {
	entries, _ := files.ReadDir("stories") // embedded: it is there
	for _, f := range entries {
		list = append(list, strings.TrimSuffix(f.Name(), ".txt"))
	}
	return list
}

// All is the scenarios that come with the program, by name.
func All() (list []*Scenario, err error) {
	for _, name := range names() {
		s, err := Open(name)
		if err != nil {
			return nil, fmt.Errorf("scenario: %w", err)
		}
		list = append(list, s)
	}
	return list, nil
}

// Open finds one that comes with the program by its name, or reads a file.
func Open(name string) (*Scenario, error) {
	if strings.HasSuffix(name, ".txt") || strings.ContainsRune(name, os.PathSeparator) {
		text, err := config.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("scenario: %w", err)
		}
		return Parse(name, string(text))
	}
	text, err := files.ReadFile("stories/" + name + ".txt")
	if err != nil {
		return nil, fmt.Errorf("unknown scenario %q; use the path of a .txt file, or one of %s", name, strings.Join(names(), ", "))
	}
	return Parse(name+".txt", string(text))
}
