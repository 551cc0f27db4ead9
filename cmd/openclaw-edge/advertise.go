package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"regexp"
	"time"

	"github.com/openclaw/edge/node/config"
)

// dnsPatience is how long a starting node waits for the name in --advertise. It is below the 90 s
// that systemd allows for a start by default.
const dnsPatience = 60 * time.Second

// hostName matches what DNS could ever resolve. It excludes IP addresses.
var hostName = regexp.MustCompile(`^([\w-]+\.)*\d*[A-Za-z_-][\w-]*\.?$`)

// lookupFunc is net.Resolver.LookupNetIP.
type lookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// resolveAdvertise waits until the name in c.Advertise resolves, because the node rejects one that
// does not exist. The config file may change during the wait, so it reads c again. Anything but a
// name is left for the node to use or reject.
func (f *flags) resolveAdvertise(ctx context.Context, c *config.Config, log *slog.Logger, lookup lookupFunc) error {
	host, _, _ := net.SplitHostPort(c.Advertise) // f.config has checked it
	if !hostName.MatchString(host) {
		return nil
	}
	err := awaitName(ctx, host, log, lookup)
	if err != nil {
		return fmt.Errorf("--advertise %q: not resolved within %.0f s: %w; correct the name or repair DNS", c.Advertise, dnsPatience.Seconds(), err)
	}
	*c, _, err = f.config()
	c.AwaitAdvertise = true // another DNS server may still deny that the name exists
	return err
}

// awaitName looks up host every second, until it has an address, dnsPatience has passed or ctx
// ends. It logs the first failure.
func awaitName(ctx context.Context, host string, log *slog.Logger, lookup lookupFunc) error {
	ctx, cancel := context.WithTimeout(ctx, dnsPatience)
	defer cancel()
	var cause error
	for ctx.Err() == nil {
		_, err := lookup(ctx, "ip", host)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil { // the error of an interrupted lookup says nothing about DNS
			break
		}
		if cause == nil {
			log.Warn("cannot resolve the name in --advertise; retrying", "for", dnsPatience, "err", err)
		}
		cause = err
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
	return cmp.Or(cause, ctx.Err())
}
