package deploy_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// An upgrade goes ahead exactly if the service would start again, with its flags and variables. A
// shell that waits stands in for the running node.
func TestThePackageUpgradesOnlyANodeThatWouldStart(t *testing.T) {
	tier.Integration(t)
	if runtime.GOOS != "linux" || os.Getuid() != 0 {
		tier.Missing(t, "it needs root on Linux, as a package's scripts do")
	}
	dir := t.TempDir()
	bash(t, dir, `sed "s#/etc/openclaw-edge#$PWD#; s#/usr/bin/#$PWD/#" "$OLDPWD/package/preinst" >preinst
		printf '#!/bin/sh\n[ "$2" = -c ] && shift 2\nshift\nexec %s check "$@"\n' "$1" | gzip | base64 >>preinst # it drops that shell's own arguments
		mkdir bin
		printf '#!/bin/sh\ncat %s/pid\n' "$PWD" >bin/systemctl
		printf '#!/bin/sh\nexit 1\n' >bin/dpkg-query
		chmod +x bin/*
		cp "$OLDPWD/package/edge.yaml" .
		sed s/capacity/capacty/ edge.yaml >"a typo.yaml"`, process.Binary(t))
	const open, valid = "OPENCLAW_HTTP=0.0.0.0:8080", "--config|edge.yaml"
	for _, c := range []struct {
		flags, variable, file string // no flags: the service is stopped
		refusal               string
	}{
		{flags: valid},
		{flags: "run|" + valid},
		{flags: "--config|a typo.yaml", refusal: "capacty"},
		{flags: "run", variable: "OPENCLAW_CONFIG=a typo.yaml", refusal: "capacty"},
		{flags: valid + "|--redis=:6379", refusal: "require_token"},
		{flags: valid, variable: open, refusal: "require_token"},
		{flags: valid, variable: "OPENCLAW_HTTP=127.0.0.1:8080", file: open, refusal: "require_token"},
		{flags: valid, variable: open, file: `OPENCLAW_HTTP = "127.0.0.1:8080" `},
		{},
		{file: open, refusal: "require_token"},
	} {
		pid := 0
		if c.flags != "" {
			pid = startWaiting(t, dir, strings.Split(c.flags, "|"), c.variable)
		}
		bash(t, dir, `echo "$1" >pid; echo "$2" >environment`, fmt.Sprint(pid), c.file)
		for action, refusal := range map[string]string{"upgrade": c.refusal, "2": c.refusal, "install": "", "1": ""} {
			cmd := exec.CommandContext(t.Context(), "sh", filepath.Join(dir, "preinst"), action)
			cmd.Env = []string{"PATH=" + dir + "/bin:/usr/sbin:" + os.Getenv("PATH")}
			out, err := cmd.CombinedOutput()
			if (err != nil) != (refusal != "") || !strings.Contains(string(out), refusal) {
				t.Errorf("%s, %+v: %v\n%s", action, c, err, out)
			}
		}
	}
	bash(t, dir, `test -z "$(find . -name '.openclaw-edge*')"`)
}

// startWaiting starts a process whose arguments are -c, a command, and flags.
func startWaiting(t *testing.T, dir string, flags []string, variable string) (pid int) {
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-c", "read line"}, flags...)...)
	cmd.Dir = dir
	cmd.Env = []string{variable}
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	return cmd.Process.Pid
}
