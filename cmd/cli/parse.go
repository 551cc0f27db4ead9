package cli

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
)

// ErrHelp is returned by Parse if --help was given. The caller should then call PrintHelp.
var ErrHelp = errors.New("help requested")

// EnvError reports an environment variable with an invalid value.
type EnvError struct{ error }

// wordError reports a word that is not a command, a flag or an argument.
type wordError struct {
	error
	word string
}

// Word returns the word without credentials, so that a program can add a hint of its own.
func (e wordError) Word() string { return api.Redact(e.word) }

// Typed rewrites two forms that users commonly try: "help take" becomes "take --help", and
// "--version" becomes "version".
func Typed(args []string) []string {
	switch {
	case len(args) == 1 && args[0] == "--version":
		return []string{"version"}
	case len(args) > 0 && args[0] == "help":
		return append(args[1:len(args):len(args)], "--help")
	}
	return args
}

// Parse fills the program's struct from args, the environment and the defaults, in that order of
// precedence. It returns the selected command. With an error, it returns the innermost command that
// was recognized. Parse must be called only once.
func (c *Command) Parse(args []string) (*Command, error) {
	l := line{at: c}
	for _, word := range args {
		if err := l.read(word); err != nil {
			return l.at, err
		}
	}
	switch {
	case l.flag != nil:
		return l.at, fmt.Errorf("--%s needs a value", l.flag.Name)
	case c.help:
		return l.at, ErrHelp
	case l.at.byDefault != nil:
		l.at = l.at.byDefault
	}
	if err := l.at.fill(); err != nil {
		return l.at, err
	}
	return l.at, l.at.check()
}

// line is the parser's state while it reads a command line.
type line struct {
	at    *Command
	flag  *Value // the flag whose value is the next word, or nil
	words bool   // -- has been read, so the remaining words are not flags
	arg   *Value // the argument that the previous word set, or nil
}

func (l *line) read(word string) error {
	isFlag := len(word) > 1 && word[0] == '-'
	switch flag := l.flag; {
	case flag != nil && isFlag:
		return fmt.Errorf("--%s needs a value; if %q is the value, use --%[1]s=%[2]q", flag.Name, word)
	case flag != nil:
		l.flag = nil
		return flag.set(word)
	case l.words || !isFlag:
		return l.readWord(word)
	case word == "--":
		l.words = true
		return nil
	}
	l.arg = nil
	return l.readFlag(word)
}

func (l *line) readFlag(word string) error {
	name, value, found := strings.Cut(word, "=")
	if word[1] != '-' { // -ojson or -o=json
		if len(name) > 2 && l.at.flag(name[1:]) != nil { // -http is not -h with a value
			return unknown("flag", name, []string{"-" + name})
		}
		if name == "-json" {
			return unknown("flag", name, l.at.similarFlags("--json"))
		}
		name = word[:2]
		value = strings.TrimPrefix(word[2:], "=")
		found = len(word) > 2
	}
	var shorts []string
	for _, f := range l.at.allFlags() {
		if f.Short != "" {
			shorts = append(shorts, "-"+f.Short)
		}
		switch {
		case name != "--"+f.Name && (f.Short == "" || name != "-"+f.Short):
			continue
		case found:
			return f.set(value)
		case f.isBool():
			return f.set("true")
		case f.bare != "":
			return f.set(f.bare)
		}
		l.flag = f
		return nil
	}
	err := unknown("flag", name, l.at.similarFlags(name))
	if len(name) == 2 && len(shorts) > 1 { // more than -h
		return fmt.Errorf("%w (short flags: %s)", err, strings.Join(shorts, ", "))
	}
	return err
}

// IsDefault reports whether Parse has set a flag to its default, because the user gave no value.
func (c *Command) IsDefault(flag string) bool {
	f := c.flag(flag)
	return f != nil && f.isDefault
}

// flag returns the flag with a long name, or nil.
func (c *Command) flag(name string) *Value {
	for _, f := range c.allFlags() {
		if f.Name == name {
			return f
		}
	}
	return nil
}

// similarFlags returns what an unknown flag may stand for.
func (c *Command) similarFlags(typed string) (near []string) {
	name := strings.TrimLeft(typed, "-")
	isConventional := typed == "-v" || typed == "--json" || typed == "--version" // not meant as --voters, --join or --region
	for _, f := range c.allFlags() {
		switch {
		case f.Short != "" && slices.Contains(f.Enum, name):
			return []string{"-" + f.Short + " " + name}
		case isConventional:
		case strings.HasPrefix(f.Name, name), strings.EqualFold(f.Short, name), len(name) > 1 && resembles(typed, "--"+f.Name):
			near = append(near, "--"+f.Name)
		}
	}
	return near
}

func resembles(typed, known string) bool {
	return strings.HasPrefix(known, typed) || api.Nearest(typed, []string{known}) != ""
}

// nextArg returns the argument that the next word would set, or nil. The values of a list argument
// must be adjacent, so that "forget edge-1 --force false" does not forget a node called false.
func (l *line) nextArg() *Value {
	for _, a := range l.at.Args {
		if !a.given || a.many() && a == l.arg {
			return a
		}
	}
	return nil
}

func (l *line) readWord(word string) error {
	if l.arg = l.nextArg(); l.arg != nil {
		return l.arg.set(word)
	}
	var near []string
	for _, c := range l.at.Commands {
		if c.Name == word {
			l.at = c
			return nil
		}
		if resembles(word, c.Name) {
			near = append(near, c.Name)
		}
	}
	if len(l.at.Commands) > 0 {
		return unknown("command", word, near)
	}
	return wordError{fmt.Errorf("unexpected argument %s", api.Redact(word)), word}
}

// unknown returns the error for an unknown flag or command, and suggests the names in near.
func unknown(what, word string, near []string) error {
	shown := word
	if !strings.HasPrefix(word, "--") {
		shown = api.Redact(word)
	}
	suggestion := ""
	switch {
	case len(near) == 1:
		suggestion = fmt.Sprintf(", did you mean %q?", near[0])
	case len(near) > 1:
		suggestion = fmt.Sprintf(`, did you mean one of "%s"?`, strings.Join(near, `", "`))
	}
	return wordError{fmt.Errorf("unknown %s %s%s", what, shown, suggestion), word}
}

// fill sets each flag and argument that was not on the command line from its environment variable,
// or else to its default.
func (c *Command) fill() error {
	for _, v := range slices.Concat(c.allFlags(), c.Args) {
		text, found := os.LookupEnv(v.Env)
		text = strings.Trim(strings.TrimSpace(text), `"'`) // docker's --env-file keeps quotes and Windows line endings
		switch {
		case v.given:
		case found:
			if err := v.set(text); err != nil {
				return EnvError{fmt.Errorf("%w (from the environment variable %s)", err, v.Env)}
			}
		case v.orFlag != "" && !c.flag(v.orFlag).field.IsZero():
			v.field.Set(c.flag(v.orFlag).field)
			v.given = true
		case v.Default != "":
			if err := v.set(v.Default); err != nil {
				return err
			}
			v.isDefault = true
		}
	}
	return nil
}

// check returns an error if a required flag, argument or subcommand is missing, or if a value is
// not in its enum.
func (c *Command) check() error {
	var flags, args, commands []string
	for _, v := range slices.Concat(c.allFlags(), c.Args) {
		switch {
		case v.given && len(v.Enum) > 0 && !slices.Contains(v.Enum, v.field.String()):
			return fmt.Errorf(`%s must be one of "%s" but got %q`, v.label(), strings.Join(v.Enum, `", "`), v.field.String())
		case v.given || !v.required:
		case v.arg:
			args = append(args, v.Summary())
		default:
			flags = append(flags, v.Summary())
		}
	}
	for _, sub := range c.Commands {
		commands = append(commands, strconv.Quote(sub.Name))
	}
	if len(commands) > 5 {
		commands = append(commands[:5], "...")
	}
	switch {
	case len(flags) > 0:
		return fmt.Errorf("missing required flag %s", strings.Join(flags, ", "))
	case len(args) > 0:
		return fmt.Errorf("missing argument %s", strings.Join(args, " "))
	case len(commands) > 0:
		return fmt.Errorf("missing command; expected one of %s", strings.Join(commands, ", "))
	}
	return nil
}
