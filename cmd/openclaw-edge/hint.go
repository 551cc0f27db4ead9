package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/node/api"
)

// synonyms maps the commands and flags of similar programs to those that do the same here.
var synonyms = map[string][]string{
	"serve": {"run"}, "server": {"run"}, "start": {"run"}, "daemon": {"run"}, "agent": {"run"}, "up": {"run"},
	"info": {"members", "limits"}, "stats": {"top"}, "ping": {"health"},
	"nodes": {"members"}, "peers": {"members"}, "cluster": {"members"}, "list": {"limits"}, "ls": {"limits"},
	"validate": {"check"}, "verify": {"check"}, "lint": {"check"}, "test": {"check"}, "configtest": {"check"},
	"unban": {"reset"}, "unlock": {"reset"},
	"-v": {"version", "--log-level debug"}, "-V": {"version"}, "--version": {"version"},
	"--verbose": {"--log-level debug"}, "--debug": {"--log-level debug"},
	"--json": {"COMMAND -o json", "--log-format json"}, "-o": {"COMMAND -o json"}, "--output": {"COMMAND -o json"},
}

// hint says what to try after a parse error in the command at.
func hint(at *cli.Command, args []string, err error) string {
	var names []string
	for _, c := range others() {
		names = append(names, c.Name)
	}
	isRoot := at.Parent == nil
	if i := slices.IndexFunc(args, func(word string) bool { return slices.Contains(names, word) }); isRoot && i > 0 && strings.HasPrefix(args[0], "-") {
		return fmt.Sprintf("To run %q, put it before the flags: openclaw-edge %[1]s [flags]", args[i])
	}
	word := strayWord(err)
	isFlag := strings.HasPrefix(word, "-")
	near := api.Nearest(word, names)
	switch {
	case (isRoot || isFlag && at.Name == "run") && synonyms[word] != nil:
		return didYouMean(synonyms[word]...)
	case (isRoot || at.Name == "run") && isConfigFile(word):
		return didYouMean("--config "+word, "check "+word)
	case isRoot && !isFlag && near != "":
		return didYouMean(near)
	}
	return fmt.Sprintf("Run \"%s --help\" for usage.", at.Path())
}

// strayWord returns the command, flag or argument that a parse error rejects, or "".
func strayWord(err error) string {
	var stray interface{ Word() string }
	if errors.As(err, &stray) {
		return stray.Word()
	}
	return ""
}

func isConfigFile(word string) bool {
	if info, err := os.Stat(word); err == nil {
		return info.Mode().IsRegular()
	}
	return slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(word))
}

func didYouMean(commands ...string) string {
	var quoted []string
	for _, command := range commands {
		quoted = append(quoted, fmt.Sprintf("%q", "openclaw-edge "+command))
	}
	return "Did you mean " + strings.Join(quoted, " or ") + "?"
}
