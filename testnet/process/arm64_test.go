package process_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
)

const mixedLimits = `version: 1
keys: {org: {header: X-Org}}
limits:
  - {name: strict, key: org, capacity: 1000000, window: lifetime, strict: true}
  - {name: gossiped, key: org, capacity: 1000000, window: lifetime}
`

// An emulated arm64 node joins two amd64 nodes and leads them. Then each architecture opens the
// data that the other wrote.
func TestARM64NodesWorkWithAMD64Nodes(t *testing.T) {
	arm64, amd64 := emulatedARM64(t), process.Binary(t)
	c := &mixedCluster{strictCluster: strictCluster{t: t}}
	var gossip []string
	join := func(binary string) *process.Node {
		n := process.Start(t, process.Options{Node: fmt.Sprint("edge-", len(c.nodes)+1), Binary: binary, Join: gossip, Config: mixedLimits})
		c.nodes, gossip = append(c.nodes, n), append(gossip, n.Gossip)
		return n
	}
	first, second := join(amd64), join(amd64)
	c.take(first, second)
	arm := join(arm64)
	first.Join = gossip[1:]
	c.awaitVoters()
	c.take(c.nodes...)

	// Only a node with the newest log can win an election.
	if leader, others := c.roles(); leader != arm {
		behind := others[0]
		behind.Kill()
		c.take(leader, arm)
		leader.Kill()
		behind.Restart()
		c.take(behind, arm)
		leader.Restart()
		c.awaitVoters()
	}
	c.take(c.nodes...)
	if leader, _ := c.roles(); leader != arm {
		t.Fatalf("%s leads, and not the arm64 node", leader.Node)
	}

	// All nodes change at once, so that none can copy from a peer what it fails to read.
	for _, binary := range []string{amd64, arm64, amd64} {
		for _, n := range c.nodes {
			n.Eventually(soon, "stores the gossiped limit", n.Snapshot)
			n.Kill()
		}
		for _, n := range c.nodes {
			n.Binary = binary
			n.Restart()
		}
		c.awaitVoters()
		c.take(c.nodes...)
	}
	t.Logf("every node counts %d tokens of each limit", c.used)
}

// emulatedARM64 builds openclaw-edge for arm64, and returns a script that runs it under QEMU.
func emulatedARM64(t *testing.T) string {
	if !seeds.Long() {
		t.Skip("it compiles every dependency for arm64; set OPENCLAW_LONG=1")
	}
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("optional: it needs Linux on amd64")
	}
	if _, err := exec.LookPath("qemu-aarch64-static"); err != nil {
		t.Skipf("optional: %v; apt-get install qemu-user-static", err)
	}
	script := filepath.Join(t.TempDir(), "openclaw-edge")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", script+".arm64", "github.com/openclaw/edge/cmd/openclaw-edge")
	build.Env = append(os.Environ(), "GOARCH=arm64", "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if err := os.WriteFile(script, []byte("#!/bin/sh\nexec qemu-aarch64-static \"$0.arm64\" \"$@\"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return script
}

// mixedCluster is nodes with mixedLimits.
type mixedCluster struct {
	strictCluster
	used int // the tokens of each limit that were allowed
}

// take consumes tokens of both limits on each of the nodes, and waits until they all report exactly
// the usage so far.
func (c *mixedCluster) take(nodes ...*process.Node) {
	c.t.Helper()
	const cost = 257 // more than one byte
	b := &billing{t: c.t, client: http.Client{Timeout: soon}}
	for _, n := range nodes {
		n.Ready(soon)
		for range 10 {
			for _, limit := range []string{"strict", "gossiped"} {
				n.Eventually(soon, "allows a take of "+limit, func() bool { // the idempotency key makes it safe to retry during an election
					status, _ := b.send(n, "POST", fmt.Sprintf("/v1/take/%s/acme?cost=%d", limit, cost), fmt.Sprint(limit, c.used))
					return status == http.StatusOK
				})
			}
			c.used += cost
		}
	}
	for _, n := range nodes {
		n.Eventually(soon, fmt.Sprintf("reports %d used tokens", c.used), func() bool {
			var u api.Usage
			if !n.Get("/v1/usage?org=acme", &u) || len(u.Limits) != 2 {
				return false
			}
			return u.Limits[0].Used == float64(c.used) && u.Limits[1].Used == float64(c.used)
		})
	}
}
