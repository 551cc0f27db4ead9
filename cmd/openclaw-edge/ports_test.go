package main

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
)

// When a second node starts on the same machine, a single error names all busy ports and suggests
// flags that work.
func TestAllBusyPortsAreNamedAtOnce(t *testing.T) {
	for range 10 { // another program may take a port that was just free
		if namesAllBusyPorts(t) {
			return
		}
	}
	t.Error("the ports that it names are never free")
}

func namesAllBusyPorts(t *testing.T) bool {
	t.Helper()
	failed := errors.New("address already in use")
	c := config.Default()
	for _, address := range []*string{&c.HTTP, &c.Gossip} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		*address = l.Addr().String()
	}
	_, port, _ := net.SplitHostPort(c.HTTP)
	next, _ := strconv.Atoi(port)
	c.GRPC = "127.0.0.1:" + strconv.Itoa(next+1) // a free port that must not be suggested for --http, as --grpc has it
	c.MetricsPort = 0                            // port 0 is never in use

	err := withFreePorts(failed, &c)
	if !errors.Is(err, failed) || !strings.Contains(err.Error(), c.HTTP) || !strings.Contains(err.Error(), c.Gossip) {
		t.Fatalf("%v; want the error, %s and %s", err, c.HTTP, c.Gossip)
	}
	lines := strings.Split(err.Error(), "\n  ")
	program := describe()
	if _, err := program.Parse(strings.Fields(lines[len(lines)-1])); err != nil {
		t.Fatal(err)
	}
	f := program.Struct.(*flags)
	if f.HTTP == c.GRPC {
		t.Errorf("--http gets the port of --grpc: %v", err)
	}
	c.HTTP, c.Gossip = f.HTTP, f.Gossip
	if withFreePorts(nil, &c) != nil {
		t.Error("a node that has stopped in order failed")
	}
	return withFreePorts(failed, &c) == failed //nolint:errorlint // with no busy port, the error is returned unwrapped
}

// An error that has another cause, such as the node's removal from its cluster, must not blame a
// port that the node does not need.
func TestUnneededGRPCPortIsNotBlamed(t *testing.T) {
	c := config.Default()
	if preventsStart([]string{c.GRPC}, &c) {
		t.Error("the default gRPC address is blamed without an envoy section")
	}
	if !preventsStart([]string{c.HTTP, c.GRPC}, &c) {
		t.Error("the HTTP address is not blamed")
	}
	c.Envoy = map[string][]config.EnvoyRule{}
	if !preventsStart([]string{c.GRPC}, &c) {
		t.Error("the gRPC address is not blamed with an envoy section")
	}
}
