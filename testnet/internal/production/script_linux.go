package production

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/openclaw/edge/testnet/program"
)

// Try runs a Bash script on the laptop, and returns its output. Every command must succeed, and the
// output must contain each of want.
func (c *Cluster) Try(script string, want ...string) (string, error) {
	// Only the network and the names are the laptop's: ssh could not leave its PID namespace.
	laptop := fmt.Sprint(c.machines["laptop"].pid)
	out, err := c.command("nsenter", "-t", laptop, "--net", "--mount", "bash", "-ec", "cd $FLEET; "+script).CombinedOutput()
	for _, text := range want {
		if err == nil && !strings.Contains(string(out), text) {
			err = fmt.Errorf("the output lacks %q", text)
		}
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), nil
}

// Run is Try for a script that must succeed.
func (c *Cluster) Run(script string, want ...string) string {
	c.t.Helper()
	out, err := c.Try(script, want...)
	c.must(err)
	return out
}

// Await repeats Try until it succeeds.
func (c *Cluster) Await(script string, want ...string) {
	c.t.Helper()
	c.Eventually(func() error {
		_, err := c.Try(script, want...)
		return err
	})
}

// Eventually repeats try until it succeeds. It gives up after five minutes, which outlasts the
// timers of the alerts.
func (c *Cluster) Eventually(try func() error) {
	c.t.Helper()
	end := time.Now().Add(5 * time.Minute)
	pause := 20 * time.Millisecond
	for err := try(); err != nil; err = try() {
		if time.Now().After(end) {
			c.t.Fatal(err)
		}
		time.Sleep(pause)
		pause = min(2*pause, time.Second)
	}
}

// Background starts a Bash script on a machine, which ends it with the test. Its output goes to
// /run/background.log there.
func (c *Cluster) Background(host, script string) *program.Child {
	c.t.Helper()
	child, err := program.Run(c.command("bash", "bin/ssh", host, "set -e; exec >>/run/background.log 2>&1; "+script))
	c.must(err)
	return child
}

// command returns a command that runs in Dir, on none of the machines.
func (c *Cluster) command(words ...string) *exec.Cmd {
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir = c.Dir
	cmd.Env = []string{"FLEET=" + c.Dir, "EDIT=" + c.edit, "PATH=" + c.Dir + "/bin:" + os.Getenv("PATH")}
	return cmd
}

// host runs a command that must succeed, on none of the machines.
func (c *Cluster) host(words ...string) {
	c.t.Helper()
	if out, err := c.command(words...).CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v\n%s", words, err, out)
	}
}

// install copies a program to a path in Dir, where the services' users can read it.
func (c *Cluster) install(program, path string) {
	c.t.Helper()
	c.host("install", program, path)
}

// quote makes one word for the shell.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
