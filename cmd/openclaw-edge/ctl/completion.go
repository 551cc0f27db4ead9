package ctl

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/openclaw/edge/cmd/cli"
)

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"Shell to print the script for: bash, zsh or fish."`
}

func (*completionCmd) Help() string {
	return `The script completes commands and flags. If a node is reachable, it also completes the names of limits, plans and members.`
}

func (*completionCmd) Examples() string {
	return `eval "$(openclaw-edge completion bash)"
source <(openclaw-edge completion zsh)
openclaw-edge completion fish | source`
}

// CompleteCommand is what the scripts call, with the words up to the cursor: this program alone knows the commands.
const CompleteCommand = "__complete"

var completionScripts = map[string]string{
	// COMP_WORDS breaks words at colons, of which addresses have some.
	"bash": `_openclaw_edge() {
  local line="${COMP_LINE:0:COMP_POINT}" IFS=$' \t\n'
  local -a words
  read -ra words <<< "$line"
  [[ "$line" == *[[:space:]] ]] && words+=("")
  words=("${words[@]:1}") # Bash 3.2 joins a slice into one word unless IFS has a space
  local IFS=$'\n'
  COMPREPLY=($(openclaw-edge __complete "${words[@]}" 2>/dev/null | cut -f1))
}
complete -o default -F _openclaw_edge openclaw-edge # default: file names
`,
	"zsh": `#compdef openclaw-edge
_openclaw_edge() {
  compadd -- ${(f)"$(openclaw-edge __complete "${(@)words[2,CURRENT]}" 2>/dev/null | cut -f1)"} || _files
}
compdef _openclaw_edge openclaw-edge
`,
	"fish": `function __openclaw_edge_complete
  set -l before (commandline -opc)
  set -l word (commandline -ct)
  openclaw-edge __complete $before[2..] "$word" 2>/dev/null
end
complete -c openclaw-edge -a '(__openclaw_edge_complete)'
`,
}

func (c *completionCmd) Run(s *session) error {
	fmt.Fprint(s.out, completionScripts[c.Shell])
	return nil
}

// Complete prints what the last word may become, one a line, with its help behind a tab.
func Complete(ctx context.Context, out io.Writer, program *cli.Command, words []string) {
	names := func(at *cli.Command, what string) []string { return namesFor(ctx, at, what) }
	for _, c := range program.Complete(words, names) {
		fmt.Fprintf(out, "%s\t%s\n", c[0], c[1])
	}
}

// namesFor asks the node for the names of its limits, members or plans. Without a node, there is nothing to offer.
func namesFor(ctx context.Context, at *cli.Command, what string) []string {
	f := at.Program().Struct.(*flags)
	f.Timeout = 500 * time.Millisecond // a shell waits for it
	s, err := newSession(ctx, f, io.Discard, io.Discard)
	if err != nil {
		return nil
	}
	list := s.limitNames
	switch what {
	case "members":
		list = s.memberNames
	case "plans":
		list = s.planNames
	}
	names, _ := list()
	return names
}
