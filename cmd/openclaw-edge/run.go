package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"syscall"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/cmd/openclaw-edge/internal/datadir"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/tools"
)

// run is the node's life, from flags to SIGTERM.
func run(f *flags) error {
	c, warnings, err := f.config()
	if err != nil {
		return err
	}
	log, closeLog, err := f.logger()
	if err != nil {
		return err
	}
	defer closeLog()
	for _, w := range append(warnings, misspelledVariables(os.Environ(), f.Config)...) {
		log.Warn(w)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	err = f.resolveAdvertise(ctx, &c, log, net.DefaultResolver.LookupNetIP)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return err
	}
	lasting := f.lastingDataDir()
	if lasting != nil {
		if c.DataDir, err = lasting.Find(); err != nil {
			return err
		}
		if err := lasting.Prepare(c.DataDir); err != nil {
			return err
		}
	}
	_, err = os.Stat(c.DataDir)
	isNew := err != nil
	limitMemory(c.MaxMemory, log)
	limitHeapGrowth()
	if c.HTTPSocket != "" {
		if err := stopPreempting(); err != nil {
			log.Info("cannot switch to SCHED_BATCH, which saves CPU time beside a proxy; under systemd, set CPUSchedulingPolicy=batch", "err", err)
		}
	}
	c.Logger, c.Growing = log, expectGrowth
	c.Started = func(a config.Addresses) {
		if lasting != nil {
			_ = lasting.Remember(c.DataDir) // Prepare has failed if a later start depends on it
		}
		greet(os.Stdout, &c, a, isNew)
	}
	fmt.Printf("OpenClaw Edge %s: a distributed rate limiter. This is node %s in region %s.\n", node.Version(), c.Node, c.Region)
	n, err := node.New(c)
	if err != nil {
		return err
	}
	return withFreePorts(n.Run(ctx), &c)
}

// greet tells a newcomer what to do next, with the addresses really bound.
func greet(w io.Writer, c *config.Config, a config.Addresses, hasNewDataDir bool) {
	scheme, proof := "http", ""
	if c.TLS.Cert != "" {
		scheme, proof = "https", " --cacert CA.pem"
	}
	if c.TLS.ClientCA != "" {
		proof += " --cert YOURS.pem --key YOURS.key"
	}
	if c.APIRequireToken {
		proof += fmt.Sprintf(` -H "Authorization: Bearer $%s"`, c.APITokenEnv)
	}
	others := ""
	if fromHere(a.HTTP) != a.HTTP {
		others = ", and at the other addresses of this machine"
	}
	fmt.Fprintf(w, "  API     %s://%s%s\n  metrics %s://%s/metrics\n  gossip  %s\n", scheme, fromHere(a.HTTP), others, scheme, fromHere(a.Metrics), a.Gossip)
	fmt.Fprintf(w, "  page    %s://%s/ (status and customers)\n", scheme, fromHere(a.HTTP))
	if c.HTTPSocket != "" {
		fmt.Fprintf(w, "  socket  %s\n", c.HTTPSocket)
	}
	if a.Redis != "" {
		fmt.Fprintf(w, "  Redis   %s\n", a.Redis)
	}
	if dir, err := filepath.Abs(c.DataDir); err == nil && c.DataDir != "" {
		if hasNewDataDir {
			dir += " (new)"
		}
		fmt.Fprintf(w, "  data    %s\n", dir)
	}
	take := fmt.Sprintf("%s://%s/v1/take/%s", scheme, fromHere(a.HTTP), c.Limits[0].Name)
	switch names, places := c.Limits[0].KeyNames(); {
	case len(names) > 1:
		take = "'" + take + "?" + strings.Join(names, "=acme&") + "=alice'"
	case len(places) == 1 && strings.HasPrefix(places[0], "ip"):
		take += "/203.0.113.7"
	default:
		take += "/alice"
	}
	fmt.Fprintf(w, "Try:\n  curl -i%s -X POST %s\n", proof, take)
}

// fromHere is where this machine reaches a listener of all its addresses: [::] is none to call.
func fromHere(address string) string {
	if bound, err := netip.ParseAddrPort(address); err == nil && bound.Addr().IsUnspecified() {
		return fmt.Sprintf("127.0.0.1:%d", bound.Port())
	}
	return address
}

// config lays flags and environment over file and defaults. Its error lists all that is wrong.
func (f *flags) config() (config.Config, []string, error) {
	c, warnings, fileErr := config.Read(f.Config)
	if fileErr != nil && reflect.DeepEqual(c.Limits, config.Default().Limits) { // nothing was read
		return c, warnings, fileErr
	}
	c.Insecure = fileErr != nil // the error may be the reason why the file has no keys
	flagErr := f.apply(&c)
	return c, warnings, errors.Join(fileErr, flagErr, tools.CheckTokens(&c))
}

// apply lays the flags over c, and checks the result.
func (f *flags) apply(c *config.Config) error {
	c.Node, c.Region = cmp.Or(f.Node, c.Node), cmp.Or(f.Region, c.Region)
	if len(f.Join) > 0 {
		c.Join = f.Join
	}
	if f.Voters != 0 {
		c.Voters, c.VotersFixed = f.Voters, true
	}
	c.HTTP, c.GRPC, c.Redis, c.Gossip, c.Advertise = f.HTTP, f.GRPC, f.Redis, f.Gossip, f.Advertise
	c.MetricsPort, c.DataDir, c.HTTPSocket = f.MetricsPort, f.DataDir, f.HTTPSocket
	c.Insecure = c.Insecure || f.Insecure
	var modeErr, memoryErr error
	if f.SocketMode != "" {
		mode, err := strconv.ParseUint(f.SocketMode, 8, 9)
		if err != nil {
			modeErr = fmt.Errorf("--http-socket-mode %q: use octal permissions up to 0777, such as 0660", f.SocketMode)
		}
		c.HTTPSocketMode = os.FileMode(mode)
	}
	c.MaxMemory, memoryErr = parseMaxMemory(f.MaxMemory)
	return errors.Join(modeErr, memoryErr, c.Check())
}

// lastingDataDir returns what finds the data directory of a node with a config file but without
// --data-dir, and otherwise nil.
func (f *flags) lastingDataDir() *datadir.Node {
	info, err := os.Stat(f.Config)
	if !f.hasDefaultDataDir || err != nil || !info.Mode().IsRegular() { // a pipe has no lasting name
		return nil
	}
	return &datadir.Node{Config: f.Config, Name: f.Node}
}

// flagsOf returns the node's flags of a program that has been parsed.
func flagsOf(program *cli.Command) *flags {
	f := program.Struct.(*flags)
	f.hasDefaultDataDir = program.IsDefault("data-dir")
	return f
}

// logger also catches SIGHUP for the rest of the process, so that a reload cannot kill a node that
// waits for DNS or is stopping.
func (f *flags) logger() (log *slog.Logger, closeLog func(), err error) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	if f.LogFile == "" {
		log, closeLog = f.logTo(os.Stderr)
		return log, closeLog, nil
	}
	file := &logFile{path: f.LogFile}
	if err := file.open(); err != nil {
		return nil, nil, fmt.Errorf("--log-file: %w", err)
	}
	log, closeLog = f.logTo(file)
	file.failed = func(err error) { log.Error("cannot reopen --log-file; the log stays in the previous file", "err", err) }
	go func() {
		for range hangups { // releases a rotated file even if the node logs nothing
			file.follow()
		}
	}()
	return log, closeLog, nil
}

// logTo returns a logger that does not block when out does.
func (f *flags) logTo(out io.Writer) (log *slog.Logger, flush func()) {
	w := &logWriter{out: out}
	log = cli.Logger(w, f.LogLevel, f.LogFormat)
	w.dropped = func(lines int) { log.Error("dropped log lines while the log could not be written", "lines", lines) }
	return log, func() { w.flush(logLastWait) }
}
