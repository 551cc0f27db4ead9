package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
)

// assignment matches a line of systemd's EnvironmentFile. As there, a line with "export" assigns
// nothing.
var assignment = regexp.MustCompile(`(?m)^[ \t]*(\w+)[ \t]*=[ \t]*(?:"(.*)"|'(.*)'|(.*?))[ \t]*$`)

// escaped matches what needs a backslash between double quotes.
var escaped = regexp.MustCompile(`\\([\\"$\x60])`)

// loadEnvironment gives this process the variables that the systemd unit would give a node with
// this config file. Those that are set keep their values.
func loadEnvironment(configFile string) {
	text, _ := config.ReadFile(filepath.Join(filepath.Dir(configFile), "environment")) // without it, the config's errors name the missing variables
	for _, m := range slices.Backward(assignment.FindAllStringSubmatch(string(text), -1)) {
		if _, isSet := os.LookupEnv(m[1]); !isSet {
			_ = os.Setenv(m[1], escaped.ReplaceAllString(m[2], "$1")+m[3]+m[4]) // it fails only for a NUL byte
		}
	}
}

// flagsBeside returns the flags of a node that has a config file, the variables beside it, and the
// flags in args.
func flagsBeside(configFile string, args []string) (*flags, error) {
	loadEnvironment(configFile)
	program := describe()
	_, err := program.Parse(args)
	f := flagsOf(program)
	f.Config = configFile
	return f, err
}

// serviceLink matches the variables that Kubernetes and Docker add for each service.
var serviceLink = regexp.MustCompile(`^\w+_(SERVICE_HOST=|SERVICE_PORT|PORT_\d+_|PORT=\w+://)`)

// padding matches the words that similar programs have in such names.
var padding = regexp.MustCompile(`^EDGE_|_(ADDR|ADDRESS|NAME)$`)

// misspelledVariables returns a warning for each variable of environ that nothing reads, and that
// resembles one of the node's which is not set. Call it after config.Read, which keeps the text of
// a pipe.
func misspelledVariables(environ []string, configFile string) (warnings []string) {
	const prefix = "OPENCLAW_"
	text, _ := config.ReadFile(configFile) // config.Read reports the error
	known := regexp.MustCompile(`\w+`).FindAllString(string(text), -1)
	var unset []string
	for _, f := range describe().Flags {
		known = append(known, f.Env)
		isSet := slices.ContainsFunc(environ, func(v string) bool { return strings.HasPrefix(v, f.Env+"=") })
		if f.Env != "" && !isSet {
			unset = append(unset, strings.TrimPrefix(f.Env, prefix))
		}
	}
	for _, variable := range environ {
		name, _, _ := strings.Cut(variable, "=")
		first, rest, _ := strings.Cut(strings.ToUpper(name), "_")
		if api.Nearest(strings.TrimPrefix(first, "OPEN"), []string{"CLAW"}) == "" || slices.Contains(known, name) || serviceLink.MatchString(variable) {
			continue
		}
		if near := api.Nearest(padding.ReplaceAllString(rest, ""), unset); near != "" {
			warnings = append(warnings, fmt.Sprintf("the environment variable %s has no effect; did you mean %s?", name, prefix+near))
		}
	}
	return warnings
}
