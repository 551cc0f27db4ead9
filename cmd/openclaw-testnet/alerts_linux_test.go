package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// A partition pages once and turns on the backup buckets of its region, also of a node that has
// restarted. The repair ends both.
func TestAPersonRehearsesAPartition(t *testing.T) {
	b := chromium.Open(t)
	r := rehearse(t)
	b.Do(chromedp.EmulateViewport(1280, 946), chromedp.Navigate(r.url))
	b.Until("the page says that timers are faster", chromium.Says("#alerts-about", "Timers are sped up 10 times"))
	b.Do(chromedp.Click(`button[aria-label="kill, eu-1"]`))
	b.Until("a lost node is a warning", chromium.Says("#messages", "#openclawnodedown"))
	b.Do(chromedp.Click(`button[aria-label="start, eu-1"]`))
	b.Until("every node is up", chromium.Says("#why", "Every node reaches every other node"))
	b.Until("nobody is paged", chromium.Says("#incidents", "Nobody has been paged"))

	b.Do(chromedp.Click(`#map [data-region="eu"]`))
	b.Until("an alert is pending", chromium.Says("#alerts", "pending · critical"))
	b.Until("it fires", chromium.Says("#alerts", "firing · critical · eu"))
	b.Until("eu uses its backup buckets", chromium.Says("#failover", "on for eu-1, eu-2."))
	b.Until("the notification names the region", chromium.Says("#incidents .bad .title", "region eu"))
	b.Until("it links to the runbook", chromium.Says("#incidents .body a", "RUNBOOK.md#"))
	b.Do(chromedp.EmulateViewport(320, 640))
	b.Until("it fits a phone", `document.documentElement.scrollWidth <= 320 &&
		[...document.querySelectorAll("#alerts-card div")].every((e) => e.scrollWidth <= e.clientWidth)`)

	b.Do(chromedp.Click("#repair"))
	b.Until("they are switched off", chromium.Says("#failover", "on for no node"))
	b.Until("the only incident is resolved", `document.querySelector("#incidents").children.length === 1 && `+chromium.Says("#incidents .good summary", "Resolved"))
	b.Quiet()
}

func TestAPartitionThatCutsPrometheusOffPagesWithItsRegion(t *testing.T) {
	b := chromium.Open(t)
	r := rehearse(t, "--nodes=1")
	b.Do(chromedp.EmulateViewport(1280, 946), chromedp.Navigate(r.url))
	b.Do(chromedp.Click(`button[aria-label="fail in eu, scrapes"]`))
	b.Until("the node seems down", chromium.Says("#messages", "#openclawnodedown"))
	b.Do(chromedp.Click(`#map [data-region="eu"]`))
	b.Until("the notification names the region", chromium.Says("#incidents .bad .title", "Region eu is cut off or down"))
	b.Do(chromedp.Click("#repair"))
	b.Until("the node is scraped again", `!document.querySelector("#alerts").textContent.includes("OpenClawNodeDown")`)
	b.Quiet()
}

func TestNoSignalLeavesPrometheusOrAlertmanagerBehind(t *testing.T) {
	for _, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(signal.String(), func(t *testing.T) {
			r := rehearse(t, "--nodes=1")
			if got := r.children(); len(got) != 2 {
				t.Fatalf("running: %q; want Prometheus and Alertmanager", got)
			}
			r.Signal(signal)
			<-r.Ended
			for end := time.Now().Add(10 * time.Second); len(r.children()) > 0; time.Sleep(20 * time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("still running: %q", r.children())
				}
			}
			left, err := os.ReadDir(r.dir)
			if err != nil {
				t.Fatal(err)
			}
			if signal != syscall.SIGKILL && (r.Err != nil || len(left) > 0) {
				t.Errorf("it ended with %v, and left %v", r.Err, left)
			}
		})
	}
}

func TestAMissingProgramIsAnsweredWithHowToInstallIt(t *testing.T) {
	tier.Integration(t)
	cmd := exec.Command("openclaw-testnet", "--alerts", "--nodes=1", "--listen=127.0.0.1:0")
	cmd.Env = append(os.Environ(), "PATH="+t.TempDir())
	out, err := cmd.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "cannot find prometheus or alertmanager") || !strings.Contains(string(out), "apt install") {
		t.Errorf("%v: %s", err, out)
	}
}

// rehearsal is a process of openclaw-testnet --alerts.
type rehearsal struct {
	*program.Child
	url string
	dir string // its working and temporary directory, outside the checkout
}

func rehearse(t *testing.T, flags ...string) rehearsal {
	t.Helper()
	tier.Tool(t, "prometheus")
	tier.Tool(t, "alertmanager", "prometheus-alertmanager")
	r := rehearsal{dir: t.TempDir()}
	cmd := exec.Command("openclaw-testnet", append(flags, "--alerts", "--listen=127.0.0.1:0")...) // TestMain puts it on the PATH
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "TMPDIR="+r.dir)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if r.Child, err = program.Run(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		r.Signal(syscall.SIGTERM)
		<-r.Ended
	})
	if _, err := fmt.Fscanf(bufio.NewReader(out), "Open this page in a browser: %s", &r.url); err != nil {
		t.Fatal(err)
	}
	return r
}

// children returns the command lines that name the rehearsal's directory.
func (r rehearsal) children() (lines []string) {
	files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, file := range files {
		if line, err := os.ReadFile(file); err == nil && strings.Contains(string(line), r.dir) {
			lines = append(lines, string(line))
		}
	}
	return lines
}
