package production_test

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/internal/production"
)

// BenchmarkClientCeiling runs the drivers of package clients with default options and 1,024 files.
// Their nearest node is down. Each gets its promised rate from a cold start, and then as many calls
// as it can take.
func BenchmarkClientCeiling(b *testing.B) {
	goDriver := filepath.Join(b.TempDir(), "driver")
	if out, err := exec.CommandContext(b.Context(), "go", "test", "-c", "-o", goDriver, "../clients").CombinedOutput(); err != nil {
		b.Fatalf("%v\n%s", err, out)
	}
	for _, roundTrip := range []time.Duration{distance, 2 * distance} {
		b.Run(roundTrip.String(), func(b *testing.B) {
			c := production.Start(b, production.Options{RoundTrip: roundTrip, Callers: []string{"app"}, Memory: 256 << 20})
			c.Run("install " + goDriver + " driver")
			c.Kill(nearest)
			for _, d := range []loadDriver{
				{"go", c.Dir + "/driver go-driver", 2000},
				{"javascript", "node js/test/driver.mjs", 2000},
				{"python-asyncio", "/usr/bin/python3 -B python/tests/driver.py async", 1000},
				{"python", "/usr/bin/python3 -B python/tests/driver.py sync", 1000},
			} {
				b.Run(d.name, func(b *testing.B) { d.measure(b, c) })
			}
		})
	}
}

type loadDriver struct {
	name, command string
	promised      int // decisions a second
}

func (d loadDriver) measure(b *testing.B, c *production.Cluster) {
	clients, err := filepath.Abs("../../../node/client")
	if err != nil {
		b.Fatal(err)
	}
	ca, count := c.Dir+"/production/ca.pem", 10*d.promised
	load := fmt.Sprintf(`{"op": "load", "limit": "per-ip", "key": "192.0.2.1", "count": %d, `, count)
	lines := []string{
		fmt.Sprintf(`{"op": "new", "on_failure": "open", "ca": %q, "nodes": ["https://%s:8080", "https://%s:8080"]}`, ca, nearest, production.Nodes[1]),
		load + fmt.Sprintf(`"per_second": %d}`, d.promised),
		load + fmt.Sprintf(`"concurrency": %d}`, d.promised),
	}
	run := fmt.Sprintf("cd %s; ulimit -n 1024; set -a; . %s/production/client.env; NODE_EXTRA_CA_CERTS=%s; %s 2>>/run/background.log", clients, c.Dir, ca, d.command)
	out := c.Run(fmt.Sprintf(`printf '%%s\n' '%s' | ssh app '%s' | while read -r reply; do echo "{\"at\": $EPOCHREALTIME, \"reply\": $reply}"; done`,
		strings.Join(lines, "' '"), run))

	var replies [3]struct {
		At    float64
		Reply struct {
			Allowed, Denied float64
			SlowestMS       float64 `json:"slowest_ms"`
		}
	}
	decoder := json.NewDecoder(strings.NewReader(out))
	for i := range replies {
		if err := decoder.Decode(&replies[i]); err != nil {
			b.Fatalf("%v: %s", err, out)
		}
	}
	paced, saturated := replies[1], replies[2]
	b.Log(c.Run("ssh app 'head -c 2000 /run/background.log; : >/run/background.log'"))
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(100*(paced.Reply.Allowed+paced.Reply.Denied)/float64(count), "%decided")
	b.ReportMetric(paced.Reply.SlowestMS, "slowest-ms")
	b.ReportMetric((saturated.Reply.Allowed+saturated.Reply.Denied)/(saturated.At-paced.At), "ceiling/s")
}
