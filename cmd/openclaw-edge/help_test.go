package main

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/cmd/openclaw-edge/ctl"
	"github.com/openclaw/edge/cmd/openclaw-edge/exporter"
)

// withSubcommands returns c and all commands below it.
func withSubcommands(c *cli.Command) []*cli.Command {
	all := []*cli.Command{c}
	for _, sub := range c.Commands {
		all = append(all, withSubcommands(sub)...)
	}
	return all
}

// typedPath returns the words that a user types to run a command. The exporter is a separate
// program, so its path lacks "openclaw-edge".
func typedPath(c *cli.Command) string {
	return strings.TrimSpace("openclaw-edge " + strings.TrimSpace(strings.TrimPrefix(c.Path(), "openclaw-edge")))
}

// parseExample parses the arguments of a shell line with the parser that main would pick.
func parseExample(line string) (*cli.Command, error) {
	call := regexp.MustCompile(`openclaw-edge([^|<>)]*)`).FindStringSubmatch(line)
	if call == nil {
		return nil, fmt.Errorf("%q does not run openclaw-edge", line)
	}
	args := regexp.MustCompile(`"[^"]*"|\S+`).FindAllString(call[1], -1)
	for i, arg := range args {
		args[i] = strings.Trim(arg, `"`)
	}
	switch first := append(args, "")[0]; {
	case first == "exporter":
		return exporter.Program().Parse(args[1:])
	case ctl.Knows(first):
		return ctl.Program().Parse(args)
	}
	return describe().Parse(args)
}

func TestEveryCommandHasExamplesThatParse(t *testing.T) {
	for _, c := range append(withSubcommands(overview()), ctl.Program()) {
		var help bytes.Buffer
		c.PrintHelp(&help)
		examples := 0
		for line := range strings.SplitSeq(c.Examples(), "\n") {
			if line == "" || strings.HasPrefix(line, "#") {
				continue
			}
			examples++
			switch parsed, err := parseExample(line); {
			case err != nil:
				t.Errorf("%s: %v", line, err)
			case !strings.HasPrefix(typedPath(parsed)+" ", typedPath(c)+" "):
				t.Errorf("%s: is an example of %s, but runs %s", line, typedPath(c), typedPath(parsed))
			case !strings.Contains(help.String(), "\n  "+line+"\n"):
				t.Errorf("%s: is missing from the help", line)
			}
		}
		if examples == 0 {
			t.Errorf("%s has no example", typedPath(c))
		}
	}
}

// referenceIntroduction is the only part of the reference that no command defines.
const referenceIntroduction = `# Command line reference

<!-- Generated from the command definitions. To update: ` + updateReference + ` -->

This page lists the commands of openclaw-edge and what they have in common. For a command's arguments, flags and examples, run
"openclaw-edge COMMAND --help".

## Syntax

- Without a command, openclaw-edge runs a node. Put the command before its flags.
- A flag takes its value as --output json, --output=json, ` + "`-o json`, `-o=json` or `-ojson`" + `. Use the equals sign to give a value to a Boolean
  flag, as in --watch=false, or a value that starts with a hyphen.
- Separate the items of a list with commas, or repeat the flag.
- Leading zeros in numbers are ignored: ` + "`010` is ten. Durations need a unit: `500ms`, `30s`, `2m` or `1h`" + `.
- Everything after ` + "`--`" + ` is an argument. Use it for a key that starts with a hyphen.
- A flag takes precedence over its environment variable. For the settings in the config file, see [Configuration](configuration.md).
- In scripts, use ` + "`-o json`" + `. The default output is for people, and its wording may change between releases.
- "topup", "revoke", "erase", "restore" and the "plan" commands that write fail unless [a majority has the change](http-accounts.md#confirm-account-changes). With "--confirm=none", one node is enough.
- For a binary with only the client commands or only the exporter, run "go install ./cmd/openclawctl" or "go install ./cmd/openclaw_exporter".
`

const updateReference = "OPENCLAW_UPDATE=1 go test ./cmd/openclaw-edge -run TestCLIReferenceIsCurrent"

func TestCLIReferenceIsCurrent(t *testing.T) {
	const file = "docs/reference/cli.md"
	want := cliReference()
	if os.Getenv("OPENCLAW_UPDATE") != "" {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != want {
		t.Errorf("%s is stale or unreadable (%v); run:\n%s", file, err, updateReference)
	}
}

// cliReference renders the command definitions as Markdown.
func cliReference() string {
	var page referencePage
	program := overview()
	head, rest, _ := strings.Cut(referenceIntroduction, "-->\n")
	fmt.Fprintf(&page, "%s-->\n%s", head, inlineCode(rest))

	page.paragraph("## Commands")
	for _, group := range program.Groups() {
		var rows [][2]string
		for _, c := range group {
			rows = append(rows, [2]string{c.Name, c.Help + subcommandList(c)})
		}
		page.pairs(group[0].Group, "Description", rows)
	}

	page.paragraph("## Node flags")
	page.paragraph("These flags configure the node that `run` starts.")
	page.flags(program.Flags)
	page.paragraph("## Client flags")
	page.paragraph("These flags apply to every command that sends requests to a node.")
	page.flags(ctl.Program().Flags)
	page.paragraph("## Authentication")
	page.paragraph("Tokens are read from the environment, because other users of a machine can see command lines. A client command that has " +
		"no other token sends the operator token. See [Security](../operations/security.md) for how to configure tokens on a node.")
	page.pairs("Variable", "Description", program.Env)
	page.paragraph("## Exit codes")
	page.pairs("Code", "Meaning", program.ExitCodes)
	return page.String()
}

// subcommandList is a sentence that names the commands below c, if it has any.
func subcommandList(c *cli.Command) string {
	var names []string
	for _, sub := range c.Commands {
		names = append(names, backquoted(sub.Name))
	}
	if names == nil {
		return ""
	}
	return " Subcommands: " + strings.Join(names, ", ") + "."
}

type referencePage struct{ strings.Builder }

func (p *referencePage) paragraph(text string) {
	fmt.Fprintf(p, "\n%s\n", text)
}

func (p *referencePage) flags(flags []*cli.Value) {
	statedDefault := regexp.MustCompile(` \(default:? ([^)]*)\)`)
	var rows [][]string
	for _, f := range flags {
		if f.Name == "help" {
			continue
		}
		name := "--" + f.Name
		if f.Placeholder != "" && f.Placeholder != f.Default {
			name = f.Summary()
		}
		if f.Short != "" {
			name = "-" + f.Short + ", " + name
		}
		stated := ""
		if m := statedDefault.FindStringSubmatch(f.Help); m != nil {
			stated = inlineCode(m[1])
		}
		help := inlineCode(statedDefault.ReplaceAllString(f.Help, ""))
		rows = append(rows, []string{backquoted(name), backquoted(f.Env), cmp.Or(backquoted(f.Default), stated), help})
	}
	p.table([]string{"Flag", "Variable", "Default", "Description"}, rows)
}

func (p *referencePage) pairs(left, right string, pairs [][2]string) {
	var rows [][]string
	for _, pair := range pairs {
		rows = append(rows, []string{backquoted(pair[0]), inlineCode(pair[1])})
	}
	p.table([]string{left, right}, rows)
}

func (p *referencePage) table(header []string, rows [][]string) {
	p.WriteString("\n")
	for _, row := range slices.Concat([][]string{header, slices.Repeat([]string{"---"}, len(header))}, rows) {
		for _, cell := range row {
			fmt.Fprintf(p, "| %s ", strings.ReplaceAll(cell, "|", `\|`))
		}
		p.WriteString("|\n")
	}
}

func backquoted(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

// inlineCode marks quoted text, flags and NAME=VALUE pairs in help text as code.
func inlineCode(text string) string {
	literal := regexp.MustCompile("`[^`]*`" + `|"[^"]*"|--[a-z][a-z-]*(?:=\w+| json)?|[\w.]+=[\w=]+(?:,[\w=]+)*`)
	return literal.ReplaceAllStringFunc(text, func(s string) string { return backquoted(strings.Trim(s, "`\"")) })
}
