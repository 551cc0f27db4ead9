package release_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// Every config that a release accepted is still accepted. The meaning of the settings is tested by
// node/config/config_test.go:TestTheWholeSchemaIsRead.
func TestConfigsAreAccepted(t *testing.T) {
	t.Setenv("GOSSIP_KEY", process.GossipKey)
	t.Setenv("WEBHOOK_SECRET", webhookSecret)
	t.Setenv("JWT_SECRET", strings.Repeat("s", 32))
	t.Setenv("CF_API_TOKEN", "token")
	t.Setenv("REDIS_PASSWORD", "password")
	secrets := writeRedisSecrets(t)
	archive, err := txtar.ParseFile("testdata/configs.txtar")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range archive.Files {
		text := strings.ReplaceAll(string(file.Data), "/run/secrets", secrets)
		if _, _, err := config.Parse(file.Name, []byte(text)); err != nil {
			t.Errorf("a release accepted this:\n%v", err)
		}
	}
}

// writeRedisSecrets returns a directory with the files that the configs expect in /run/secrets.
func writeRedisSecrets(t *testing.T) string {
	dir := t.TempDir()
	authority := certs.New(t, "redis")
	cert, key := authority.Issue(1, time.Hour)
	for name, text := range map[string]string{"password": "password", "ca.pem": authority.PEM, "cert.pem": cert, "key.pem": key} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// Commands keep their arguments, flags, defaults and variables.
func TestCommandsKeepTheirFlags(t *testing.T) {
	tier.Integration(t)
	keeps(t, "commands", commands(t, binaryUnderTest(t)))
}

// commands lists the usage, flags and variables of each command and subcommand.
func commands(t *testing.T, binary string) (all []section) {
	help := func(command ...string) string {
		text, err := exec.Command(binary, append(command, "--help")...).Output()
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	var (
		usage    = regexp.MustCompile(`(?m)^Usage: openclaw-edge (.*)$`)
		flag     = regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[a-z][a-z-]*(?:=(?:"[^"]*"|\S+))?)`)
		optional = regexp.MustCompile(`\[(<[^]]*)]`)
		variable = regexp.MustCompile(`\$?OPENCLAW_[A-Z_]+`)
	)
	listed := func(prefix, text string) (names []string) {
		_, list, _ := strings.Cut(text, "\nCommands:\n")
		for _, m := range regexp.MustCompile(`(?m)^  ([a-z]+)\b`).FindAllStringSubmatch(list, -1) {
			names = append(names, prefix+m[1])
		}
		return names
	}
	for todo := listed("", help()); len(todo) > 0; todo = todo[1:] {
		command := todo[0]
		text := help(strings.Fields(command)...)
		todo = append(todo, listed(command+" ", text)...)
		var lines []string
		for _, m := range usage.FindAllStringSubmatch(text, -1) {
			lines = append(lines, m[1], optional.ReplaceAllString(m[1], "$1")) // an argument may become optional
		}
		for _, m := range flag.FindAllStringSubmatch(text, -1) {
			lines = append(lines, strings.TrimSpace(m[2]+" "+m[1]))
		}
		lines = append(lines, variable.FindAllString(text, -1)...)
		slices.Sort(lines)
		all = append(all, section{command, slices.Compact(lines)})
	}
	return all
}

// exits runs the command in the heading of each section, and returns its exit status.
func exits(n *process.Node, list []section) (all []section) {
	for _, command := range list {
		cmd := exec.Command(n.Binary, strings.Fields(command.head)...)
		cmd.Env = append(cmd.Environ(), "OPENCLAW_ADDR="+n.HTTP, "OPENCLAW_DATA_DIR="+n.Dir)
		cmd.Run()
		all = append(all, section{command.head, []string{fmt.Sprint("status ", cmd.ProcessState.ExitCode())}})
	}
	return all
}
