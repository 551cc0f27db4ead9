package production_test

import (
	"testing"

	"github.com/openclaw/edge/testnet/internal/production"
	"github.com/openclaw/edge/testnet/tier"
)

func TestStartAddsStoresAndMonitoring(t *testing.T) {
	tier.Full(t)
	c := production.Start(t, production.Options{Stores: true, Monitoring: true})
	c.Await("ssh edge-1.example 'openclaw-edge snapshot && openclaw-edge members'", "KV (primary) works", "Redis (fallback) works")
	c.Await(`curl -s monitor.example:9090/api/v1/query -d 'query=sum(up{job="openclaw"})'`, `,"3"]`)
}

func TestOneNodeRunsAnotherBinary(t *testing.T) {
	tier.Full(t)
	c := production.Start(t, production.Options{})
	write(t, c.Dir+"/other", "#!/bin/sh\necho the other binary; exit 1\n")
	c.Install("edge-3.example", c.Dir+"/other")
	c.Stop("edge-3.example")
	c.StartNode("edge-3.example")
	c.Await("ssh edge-3.example cat /run/openclaw-edge.log", "the other binary")
	c.Await("! ssh edge-3.example systemctl is-active openclaw-edge")
	c.Restart("edge-2.example")
}
