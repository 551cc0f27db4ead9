package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/openclaw/edge/cmd/openclaw-edge/internal/setup"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
)

// loadEnvironment gives this process the variables that the systemd unit would give a node with
// this config file. Those that are set keep their values.
func loadEnvironment(configFile string) {
	text, _ := config.ReadFile(filepath.Join(filepath.Dir(configFile), "environment")) // without it, the config's errors name the missing variables
	for name, value := range setup.Variables(string(text)) {
		if _, isSet := os.LookupEnv(name); !isSet {
			_ = os.Setenv(name, value) // it fails only for a NUL byte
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
