// Package cli parses command lines into structs. Struct tags declare the flags, arguments and commands:
//
//	type program struct {
//		Addr string  `env:"OPENCLAW_ADDR" default:":8080" help:"Node to ask (default ${default})."` // --addr=":8080"
//		Take takeCmd `cmd:"" help:"Take tokens."`                                                   // take
//	}
//	type takeCmd struct {
//		Limit string `arg:"" help:"Name of a limit."`         // <limit>
//		Cost  int64  `placeholder:"N" help:"Tokens to take."` // --cost=N
//	}
//
// A field is a flag, unless it has the tag arg or cmd. A command may have subcommands. The other
// tags are:
//
//	name         overrides the name derived from the field, such as --data-dir for DataDir
//	short        one letter: -o
//	env          the environment variable that is read if the flag is not given
//	default      on a flag: its default, instead of the field's initial value; on a command: selects it if no command is named
//	enum         the allowed values, separated by commas
//	bare         the value of a flag that is given without =, which then does not read the next word
//	placeholder  what stands for the value in the help
//	required     a flag that must be given
//	optional     an argument that need not be given
//	or           on an argument: the flag whose value it takes if it is not given
//	group        on a command: the heading under which a Compact help lists it and the commands that follow it
//	requires     on a command, inherited by its subcommands: completes the sentence "Requires …" at the end of the help
//	complete     the kind of value for shell completion, which Complete passes to its callback
//
// The libraries that parse into structs look up methods by name. That makes the linker keep every
// method of every package, which would make the openclaw-edge binary about 50% larger.
package cli

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// Command is a program, or one of its commands.
type Command struct {
	Name, Help string
	Group      string      // heading in the list of commands; empty for no heading
	Struct     any         // pointer to the struct that Parse fills; see Details and Examples for its optional methods
	Compact    bool        // on the root command: help lists the flags last, and uses one line per command
	Env        [][2]string // on the root command: name and help text of each environment variable that has no flag
	ExitCodes  [][2]string // on the root command: each exit code and its meaning
	Parent     *Command
	Flags      []*Value
	Args       []*Value
	Commands   []*Command

	byDefault *Command
	requires  string
	help      bool // --help was given
}

// Value is a flag or an argument.
type Value struct {
	Name, Short, Help    string
	Default, Env         string
	Placeholder          string
	Enum                 []string
	Complete             string
	arg, required, given bool
	isDefault            bool
	orFlag, bare         string
	field                reflect.Value
}

// New returns the root command of a program. target is a pointer to the struct that declares its
// flags, arguments and commands.
func New(name, help string, target any) *Command {
	c := &Command{Name: name, Help: help, Struct: target}
	c.Flags = []*Value{{Name: "help", Short: "h", Help: "Show context-sensitive help.", field: reflect.ValueOf(&c.help).Elem()}}
	c.describe(reflect.ValueOf(target).Elem())
	return c
}

func (c *Command) describe(fields reflect.Value) {
	group := ""
	for i := range fields.NumField() {
		field, kind := fields.Field(i), fields.Type().Field(i)
		_, isCommand := kind.Tag.Lookup("cmd")
		switch {
		case kind.Anonymous: // an embedded struct holds fields that several commands share
			c.describe(field)
		case !kind.IsExported():
		case isCommand:
			group = cmp.Or(kind.Tag.Get("group"), group)
			sub := &Command{Name: nameOf(kind), Help: kind.Tag.Get("help"), Group: group, Struct: field.Addr().Interface(), Parent: c}
			sub.requires = cmp.Or(kind.Tag.Get("requires"), c.requires)
			sub.describe(field)
			c.Commands = append(c.Commands, sub)
			if kind.Tag.Get("default") != "" {
				c.byDefault = sub
			}
		default:
			if v := newValue(field, kind); v.arg {
				c.Args = append(c.Args, v)
			} else {
				c.Flags = append(c.Flags, v)
			}
		}
	}
}

func newValue(field reflect.Value, kind reflect.StructField) *Value {
	tag := kind.Tag
	v := &Value{Name: nameOf(kind), Short: tag.Get("short"), Default: tag.Get("default"), Env: tag.Get("env"),
		Placeholder: tag.Get("placeholder"), Complete: tag.Get("complete"), orFlag: tag.Get("or"), bare: tag.Get("bare"), field: field}
	if v.Default == "" && !field.IsZero() {
		v.Default = fmt.Sprint(field)
	}
	v.Help = strings.ReplaceAll(tag.Get("help"), "${default}", v.Default)
	if enum := tag.Get("enum"); enum != "" {
		v.Enum = strings.Split(enum, ",")
	}
	_, v.arg = tag.Lookup("arg")
	_, optional := tag.Lookup("optional")
	_, required := tag.Lookup("required")
	v.required = required || v.arg && !optional
	return v
}

var wordEnd = regexp.MustCompile("([a-z])([A-Z])")

// nameOf returns the command-line name of a field: its name tag, or else its Go name in kebab case,
// such as data-dir for DataDir.
func nameOf(field reflect.StructField) string {
	if name := field.Tag.Get("name"); name != "" {
		return name
	}
	return strings.ToLower(wordEnd.ReplaceAllString(field.Name, "$1-$2"))
}

// Path returns the words that invoke the command, such as "openclaw-edge take".
func (c *Command) Path() string {
	if c.Parent == nil {
		return c.Name
	}
	return c.Parent.Path() + " " + c.Name
}

// Details returns the paragraphs that follow Help in the command's own help: the result of Struct's
// method Help, if it has one, and what the command requires.
func (c *Command) Details() (text string) {
	if s, ok := c.Struct.(interface{ Help() string }); ok {
		text = s.Help()
	}
	if c.requires != "" {
		text = strings.TrimPrefix(text+"\n\nRequires "+c.requires+".", "\n\n")
	}
	return text
}

// Examples returns lines for a shell, including comments: the result of Struct's method Examples,
// if it has one.
func (c *Command) Examples() string {
	if s, ok := c.Struct.(interface{ Examples() string }); ok {
		return s.Examples()
	}
	return ""
}

// Groups returns the commands by Group, in the order in which each group first appears.
func (c *Command) Groups() (groups [][]*Command) {
	for _, sub := range c.Commands {
		i := slices.IndexFunc(groups, func(g []*Command) bool { return g[0].Group == sub.Group })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], sub)
	}
	return groups
}

// Program returns the root command.
func (c *Command) Program() *Command {
	if c.Parent == nil {
		return c
	}
	return c.Parent.Program()
}

// allFlags returns the flags that c inherits from its parents, followed by its own.
func (c *Command) allFlags() []*Value {
	if c.Parent == nil {
		return c.Flags
	}
	return slices.Concat(c.Parent.allFlags(), c.Flags)
}
