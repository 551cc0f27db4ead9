package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/openclaw/edge/node/config"
)

// withFreePorts extends the error of a node that has exited. It lists all of the node's addresses
// that other programs use, and suggests flags with the next free ports. The original error names
// only the first conflict; with the full list, a second node on the same machine starts at the
// second attempt.
func withFreePorts(err error, c *config.Config) error {
	if err == nil {
		return nil
	}
	host, _, _ := net.SplitHostPort(c.HTTP)
	ports := []struct{ flag, address string }{
		{"--http", c.HTTP}, {"--grpc", c.GRPC}, {"--redis", c.Redis},
		{"--metrics-port", net.JoinHostPort(host, strconv.Itoa(c.MetricsPort))}, {"--gossip", c.Gossip},
	}
	ours := map[string]bool{}
	for _, p := range ports {
		_, port, _ := net.SplitHostPort(p.address)
		ours[port] = true
	}
	var busy, free []string
	for _, p := range ports {
		if p.address == "" || !inUse(p.address) {
			continue
		}
		next := nextFree(p.address, ours)
		if p.flag == "--metrics-port" {
			_, next, _ = net.SplitHostPort(next)
		}
		busy, free = append(busy, p.address), append(free, p.flag+"="+next)
	}
	if !preventsStart(busy, c) {
		return err
	}
	return fmt.Errorf("%w\nAddresses in use by other programs: %s. To use free ports, add these flags:\n  %s",
		err, strings.Join(busy, ", "), strings.Join(free, " "))
}

// preventsStart reports whether the node needs any of the busy addresses. Without an envoy section,
// it can do without the default gRPC address.
func preventsStart(busy []string, c *config.Config) bool {
	if c.Envoy == nil && c.GRPC == config.Default().GRPC && slices.Equal(busy, []string{c.GRPC}) {
		return false
	}
	return len(busy) > 0
}

// nextFree returns address with the next higher port that is free and not in the set ours, which
// holds this node's ports. It adds the chosen port to that set.
func nextFree(address string, ours map[string]bool) string {
	host, text, _ := net.SplitHostPort(address)
	port, _ := strconv.Atoi(text)
	for port++; port < 1<<16; port++ {
		text = strconv.Itoa(port)
		if next := net.JoinHostPort(host, text); !ours[text] && !inUse(next) {
			ours[text] = true
			return next
		}
	}
	return net.JoinHostPort(host, "0") // port 0 lets the system choose
}

// inUse reports whether another program listens on address. It tries TCP and UDP, because gossip
// needs both.
func inUse(address string) bool {
	var try net.ListenConfig
	l, err := try.Listen(context.Background(), "tcp", address)
	if err != nil {
		return errors.Is(err, syscall.EADDRINUSE)
	}
	defer l.Close()
	u, err := try.ListenPacket(context.Background(), "udp", address)
	if err != nil {
		return errors.Is(err, syscall.EADDRINUSE)
	}
	u.Close()
	return false
}
