package cli

import (
	"fmt"
	"go/doc/comment"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/term"
)

// PrintHelp writes the command's description, examples, arguments, flags and subcommands to out.
func (c *Command) PrintHelp(out io.Writer) {
	program := c.Program()
	p := printer{out, width(out)}
	if program.Compact {
		p.width = min(p.width, 100)
	}
	fmt.Fprintf(out, "Usage: %s\n\n", c.Usage())
	p.text("", c.Help)
	if details := c.Details(); details != "" {
		fmt.Fprintln(out)
		p.text("", details)
	}
	if examples := c.Examples(); examples != "" {
		fmt.Fprintln(out, "\nExamples:")
		for line := range strings.SplitSeq(examples, "\n") { // not wrapped, so that they can be copied
			fmt.Fprintln(out, strings.TrimRight("  "+line, " "))
		}
	}
	p.section("Arguments", rows(c.Args))
	if !program.Compact {
		p.section("Flags", c.flagRows())
	}
	if len(c.Commands) > 0 {
		p.commands(c, program.Compact)
	}
	if program.Compact {
		p.section("Flags", c.flagRows())
	}
	p.section("Environment", c.Env)
	p.section("Exit codes", c.ExitCodes)
	if len(c.Commands) > 0 {
		fmt.Fprintf(out, "\nRun \"%s <command> --help\" for more information on a command.\n", c.Path())
	}
}

// Usage returns the synopsis: openclaw-edge take <limit> <key> ... [flags].
func (c *Command) Usage() string { return c.Path() + c.usage() }

// usage returns the part of the synopsis that follows the command's name.
func (c *Command) usage() (text string) {
	some := false
	for _, f := range c.allFlags() {
		if f.required {
			text += " " + f.Summary()
		} else {
			some = some || f.Name != "help"
		}
	}
	for _, a := range c.Args {
		text += " " + a.Summary()
	}
	if len(c.Commands) > 0 {
		text += " <command>"
	}
	if some {
		text += " [flags]"
	}
	return text
}

// rows returns the name and the help text of each flag or argument, as the two columns of a help table.
func rows(values []*Value) (all [][2]string) {
	for _, v := range values {
		left, help := v.Summary(), v.Help
		switch {
		case v.Short != "":
			left = "-" + v.Short + ", " + left
		case !v.arg:
			left = "    " + left
		}
		if v.Env != "" {
			help = strings.TrimSuffix(help, ".") + " ($" + v.Env + ")."
		}
		all = append(all, [2]string{left, help})
	}
	return all
}

type printer struct {
	out   io.Writer
	width int
}

// section prints rows under a title, if there are any.
func (p *printer) section(title string, rows [][2]string) {
	if len(rows) > 0 {
		fmt.Fprintf(p.out, "\n%s:\n", title)
		p.columns(rows)
	}
}

// flagRows returns the help rows of the inherited flags, an empty row, and the rows of the
// command's own flags.
func (c *Command) flagRows() [][2]string {
	switch {
	case c.Parent == nil:
		return rows(c.Flags)
	case len(c.Flags) == 0:
		return c.Parent.flagRows()
	}
	return slices.Concat(c.Parent.flagRows(), [][2]string{{}}, rows(c.Flags))
}

func (p *printer) commands(c *Command, compact bool) {
	fmt.Fprintln(p.out, "\nCommands:")
	if compact {
		p.groups(c)
		return
	}
	for i, sub := range c.Commands {
		if i > 0 {
			fmt.Fprintln(p.out)
		}
		fmt.Fprintf(p.out, "  %s%s\n", sub.Name, sub.usage())
		p.text("    ", sub.Help)
	}
}

// groups lists the commands under their headings, aligned across all groups.
func (p *printer) groups(c *Command) {
	widest := 0
	for _, sub := range c.Commands {
		widest = max(widest, len(sub.Name))
	}
	for _, group := range c.Groups() {
		if heading := group[0].Group; heading != "" {
			fmt.Fprintf(p.out, "\n%s\n", heading)
		}
		var all [][2]string
		for _, sub := range group {
			all = append(all, [2]string{fmt.Sprintf("%-*s", widest, sub.Name), sub.Help})
		}
		p.columns(all)
	}
}

// columns prints a table with two columns. An entry that is too wide for the left column gets a
// line of its own.
func (p *printer) columns(rows [][2]string) {
	const indent, gap = 2, 4
	widest, left := max(30, (p.width-indent)*3/8), 0
	for _, r := range rows {
		if len(r[0]) < widest {
			left = max(left, len(r[0]))
		}
	}
	for _, r := range rows {
		lines := wrapped(r[1], p.width-indent-left-gap)
		if len(r[0]) >= widest {
			lines = append([]string{""}, lines...)
		}
		for i, line := range lines {
			if i > 0 {
				r[0] = ""
			}
			fmt.Fprintln(p.out, strings.TrimRight(fmt.Sprintf("  %-*s    %s", left, r[0], line), " "))
		}
	}
}

// text prints paragraphs, wrapped to the printer's width. Indented lines are not wrapped.
func (p *printer) text(indent, text string) {
	for _, line := range wrapped(text, p.width-len(indent)) {
		fmt.Fprintln(p.out, strings.TrimRight(indent+line, " "))
	}
}

func wrapped(text string, width int) []string {
	p := comment.Printer{TextWidth: width, TextCodePrefix: "    "}
	return strings.Split(strings.TrimSpace(string(p.Text(new(comment.Parser).Parse(text)))), "\n")
}

// width returns the output width in columns: $COLUMNS if it is set, else the terminal's width, else 80.
func width(out io.Writer) int {
	if n, err := strconv.Atoi(os.Getenv("COLUMNS")); err == nil && n > 0 {
		return n
	}
	if file := File(out); file != nil {
		if n, _, err := term.GetSize(int(file.Fd())); err == nil && n > 0 {
			return n
		}
	}
	return 80
}
