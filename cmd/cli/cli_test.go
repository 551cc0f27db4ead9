package cli_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/openclaw/edge/cmd/cli"
)

type program struct {
	Addr string  `short:"a" default:":8080" help:"Node to ask (default ${default})."`
	Plan planCmd `cmd:"" help:"What each customer may use."`
}

type planCmd struct {
	Set  planSetCmd `cmd:"" help:"Give a customer a plan."`
	List struct{}   `cmd:"" help:"All customers that have one."`
}

type planSetCmd struct {
	Key   string `arg:"" help:"The customer."`
	Plan  string `arg:"" enum:"free,pro" help:"free or pro."`
	Force bool   `help:"Also if there is another one."`
}

func (c *planSetCmd) Run() { fmt.Printf("%+v\n", *c) }

// A command may have commands of its own.
func Example() {
	var p program
	command, err := cli.New("edge", "A program.", &p).Parse([]string{"plan", "set", "acme", "pro", "--force", "-a:80"})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(command.Path(), p.Addr)
	command.Struct.(interface{ Run() }).Run()
	// Output:
	// edge plan set :80
	// {Key:acme Plan:pro Force:true}
}

func Example_help() {
	command, err := cli.New("edge", "A program.", &program{}).Parse([]string{"plan", "--help"})
	if errors.Is(err, cli.ErrHelp) {
		command.PrintHelp(os.Stdout)
	}
	// Output:
	// Usage: edge plan <command> [flags]
	//
	// What each customer may use.
	//
	// Flags:
	//   -h, --help            Show context-sensitive help.
	//   -a, --addr=":8080"    Node to ask (default :8080).
	//
	// Commands:
	//   set <key> <plan> [flags]
	//     Give a customer a plan.
	//
	//   list [flags]
	//     All customers that have one.
	//
	// Run "edge plan <command> --help" for more information on a command.
}

func TestMistakesInCommandsOfCommands(t *testing.T) {
	for want, args := range map[string][]string{
		`edge plan: missing command; expected one of "set", "list"`:      {"plan"},
		`edge plan: unknown command lst, did you mean "list"?`:           {"plan", "lst"},
		`edge plan set: missing argument <plan>`:                         {"plan", "set", "acme"},
		`edge plan set: <plan> must be one of "free", "pro" but got "x"`: {"plan", "set", "acme", "x"},
	} {
		command, err := cli.New("edge", "A program.", &program{}).Parse(args)
		if got := fmt.Sprintf("%s: %v", command.Path(), err); got != want {
			t.Errorf("%q: %s\nwant: %s", args, got, want)
		}
	}
}

func TestCommandsOfCommandsAreCompleted(t *testing.T) {
	names := func(*cli.Command, string) []string { return nil }
	for want, words := range map[string][]string{
		"[[set Give a customer a plan.] [list All customers that have one.]]": {"plan", ""},
		"[[free ] [pro ]]":                          {"plan", "set", "acme", ""},
		"[[--force Also if there is another one.]]": {"--addr", ":80", "plan", "set", "--f"},
	} {
		if got := fmt.Sprint(cli.New("edge", "A program.", &program{}).Complete(words, names)); got != want {
			t.Errorf("%q: %s\nwant: %s", words, got, want)
		}
	}
}

// docker's --env-file keeps the quotes around a value, and the carriage return of a file written on
// Windows.
func TestVariablesMayComeFromAnEnvFile(t *testing.T) {
	for _, saved := range []string{"edge-7", `"edge-7"`, "'edge-7'", "edge-7 ", "edge-7\r"} {
		t.Setenv("CLI_TEST_NODE", saved)
		var p struct {
			Node string `env:"CLI_TEST_NODE" help:"A name."`
		}
		if _, err := cli.New("edge", "A program.", &p).Parse(nil); err != nil || p.Node != "edge-7" {
			t.Errorf("%q is read as %q: %v", saved, p.Node, err)
		}
	}
}

func TestShortFlagsTakeTheirValueInEveryForm(t *testing.T) {
	for line, want := range map[string]string{"-a :80": ":80", "-a:80": ":80", "-a=:80": ":80", "-a==80": "=80", "-a=": "", "-h=false": ":8080"} {
		var p struct {
			Addr string `short:"a" default:":8080"`
		}
		if _, err := cli.New("edge", "A program.", &p).Parse(strings.Fields(line)); err != nil || p.Addr != want {
			t.Errorf("%s is read as %q, want %q: %v", line, p.Addr, want, err)
		}
	}
}

func TestLeadingZerosAreNotOctal(t *testing.T) {
	for text, want := range map[string]int{"010": 10, "0089": 89, "0": 0, "000": 0, "100": 100, "01_000": 1000, "0_10": 10, "0x10": 16} {
		t.Setenv("CLI_TEST_PORT", text)
		var p struct {
			Port  int `env:"CLI_TEST_PORT"`
			Cost  int64
			Seed  uint64
			Count int `arg:""`
		}
		_, err := cli.New("edge", "A program.", &p).Parse([]string{"--cost=-" + text, "--seed", text, text})
		allMatch := p.Port == want && p.Cost == int64(-want) && p.Seed == uint64(want) && p.Count == want
		if err != nil || !allMatch {
			t.Errorf("%s is read as %+v, want %d: %v", text, p, want, err)
		}
	}
}
