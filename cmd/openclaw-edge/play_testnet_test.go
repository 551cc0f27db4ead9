package main

import (
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// startTestnet runs openclaw-testnet until the page ends, and exports the addresses that it prints,
// as the tutorial's reader does.
func (r *reader) startTestnet(flags string) {
	r.t.Helper()
	tier.Tool(r.t, "jq")
	tier.Tool(r.t, "prometheus")
	tier.Tool(r.t, "alertmanager", "prometheus-alertmanager")
	r.patience = 3 * time.Minute // a node skips a failed store for up to 90 s

	var out program.Output
	cmd := exec.Command(process.Command(r.t, "openclaw-testnet"), append(strings.Fields(flags), "--listen=127.0.0.1:0")...)
	cmd.Dir = r.dir
	cmd.Stdout, cmd.Stderr = &out, &out
	testnet, err := program.Run(cmd)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		testnet.Signal(syscall.SIGTERM)
		<-testnet.Ended
	})
	exports := regexp.MustCompile(`(?m)^ *export (EU=.*)\n`)
	for timeout := time.After(r.patience); ; {
		if m := exports.FindStringSubmatch(out.String()); m != nil {
			r.env = append(r.env, strings.Fields(m[1])...)
			return
		}
		select {
		case <-testnet.Ended:
			r.t.Fatalf("the testnet has ended: %v\n%s", testnet.Err, &out)
		case <-timeout:
			r.t.Fatalf("the testnet prints no addresses to export:\n%s", &out)
		case <-time.After(50 * time.Millisecond):
		}
	}
}
