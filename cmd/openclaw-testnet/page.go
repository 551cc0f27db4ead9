package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/tools"
	"github.com/openclaw/edge/testnet/local"
)

// pageCmd is the command without arguments: a cluster in this process, load on it, and a page.
type pageCmd struct {
	Listen string `default:"127.0.0.1:8088" help:"Address of the web page (default ${default}). If the port is in use, the next free port is used."`
	Config string `placeholder:"FILE" help:"Run the limits, groups and plans of this config file (default: four example limits). Its peers, stores, issuers and webhooks are never contacted."`
	Nodes  int    `default:"2" help:"Number of nodes in each of the three regions (default ${default})."`
	Seed   uint64 `default:"1" help:"Random seed for the simulated network (default ${default})."`
	Alerts bool   `help:"Run Prometheus and Alertmanager from the PATH with the shipped rules and routes, and show their alerts."`
}

// Run runs until SIGINT or SIGTERM, and leaves nothing behind.
func (c *pageCmd) Run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return c.play(ctx, stdout)
}

// mostNodes is what one machine can be expected to carry, in each region.
const mostNodes = 10

func (c *pageCmd) play(ctx context.Context, out io.Writer) (err error) {
	if c.Nodes < 1 || c.Nodes > mostNodes {
		return fmt.Errorf("--nodes=%d: must be 1 to %d per region", c.Nodes, mostNodes)
	}
	user := &userConfig{}
	if c.Config != "" {
		if user, err = loadConfig(c.Config); err != nil {
			return err
		}
	}
	l, taken, err := listenOn(c.Listen)
	if err != nil {
		return err
	}
	defer l.Close()
	cfg := local.Config{Seed: c.Seed, Endless: true, KnownSize: true, Limits: user.Limits, Tune: user.Tune,
		Regions: []local.Region{{Name: "eu", Nodes: c.Nodes}, {Name: "us", Nodes: c.Nodes}, {Name: "ap", Nodes: c.Nodes}}}
	if c.Alerts {
		tuneForAlerts(&cfg)
	}
	testnet, err := local.New(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, testnet.Close()) }()
	err = c.serve(ctx, testnet, l, func() {
		c.greet(out, l.Addr().String(), taken, testnet)
		for _, sentence := range slices.Concat(user.Warnings, user.Ignored, loadNotes(user.Limits)) {
			fmt.Fprintln(out, sentence)
		}
		fmt.Fprintln(out, "Press Ctrl-C to stop.")
	})
	fmt.Fprintln(out, "Stopping.")
	return err
}

// greet says what runs where. The page comes first.
func (c *pageCmd) greet(out io.Writer, addr string, taken bool, testnet *local.Testnet) {
	aside := ""
	if taken {
		aside = fmt.Sprintf(" (%s is in use)", c.Listen)
	}
	fmt.Fprintf(out, "Open this page in a browser: http://%s%s\n", addr, aside)
	fmt.Fprintf(out, "It controls an OpenClaw Edge cluster under load: %d nodes in three regions.\n", 3*c.Nodes)
	for _, m := range testnet.Machines() {
		fmt.Fprintf(out, "  %-6s API http://%s  metrics http://%s/metrics\n", m.Name, m.HTTP, m.Metrics)
	}
	fmt.Fprintf(out, "Targets for Prometheus's http_sd_configs: http://%s/targets\n", addr)
	fmt.Fprintln(out, "Point your application at a region, and then cut that region off on the page. Takes and checks need no token.")
	var exports []string
	for first := range slices.Chunk(testnet.Machines(), c.Nodes) {
		fmt.Fprintf(out, "  %-6s http://%s\n", first[0].Region, first[0].HTTP)
		exports = append(exports, strings.ToUpper(first[0].Region)+"=http://"+first[0].HTTP)
	}
	fmt.Fprintf(out, "To use these addresses in another terminal:\n  export %s TESTNET=http://%s\n", strings.Join(exports, " "), addr)
	fmt.Fprintf(out, "For operator commands, such as plan set: export OPENCLAW_ADMIN_TOKEN=%s\n", testnet.OperatorToken)
}

// loadNotes says how the page's load differs from real traffic on these limits.
func loadNotes(limits []crdt.Definition) (sentences []string) {
	note := func(format string, selects func(d *crdt.Definition) bool) {
		var names []string
		for i := range limits {
			if !limits[i].PlanEntry && selects(&limits[i]) {
				names = append(names, limits[i].Name)
			}
		}
		if len(names) > 0 {
			sentences = append(sentences, fmt.Sprintf(format, strings.Join(names, ", ")))
		}
	}
	note("The load cannot test the conditions of %s: all of its requests count as matching. Your own requests are matched as usual.",
		func(d *crdt.Definition) bool { return len(d.When)+len(d.Unless) > 0 })
	note("The load cannot test count_when of %s: it charges each ban directly.", func(d *crdt.Definition) bool { return d.CountWhen != nil })
	note("The load uses up %s, which your application shares. To keep the tokens, turn the load off on the page.",
		func(d *crdt.Definition) bool { return d.Key == "global" && d.Capacity != crdt.Unlimited })
	return sentences
}

// nextPorts is how many ports after a taken one are tried.
const nextPorts = 100

// listenOn takes an address, or where that is taken, the next free port.
func listenOn(addr string) (l net.Listener, taken bool, err error) {
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, false, fmt.Errorf("--listen: %w; expected HOST:PORT, such as 127.0.0.1:8088", err)
	}
	if !tools.IsLoopback(host) {
		return nil, false, fmt.Errorf("--listen=%s: the page can crash nodes, so it listens on loopback only; use 127.0.0.1:PORT", addr)
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return nil, false, fmt.Errorf("--listen=%s: %q is not a port; use a number up to 65535", addr, text)
	}
	for next := port; ; next++ {
		l, err := net.Listen("tcp", net.JoinHostPort(host, strconv.FormatUint(next, 10)))
		if err == nil || !errors.Is(err, syscall.EADDRINUSE) || next == port+nextPorts || next == 65535 {
			return l, next > port, err
		}
	}
}
