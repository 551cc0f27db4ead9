package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/openclaw/edge/cmd/openclaw-edge/internal/keyprobe"
	"github.com/openclaw/edge/node/config"
)

// peerLines are the formats of check --peers. The install.sh of init reads them.
var peerLines = map[keyprobe.Result]string{
	keyprobe.Accepts: "peer %s accepts these gossip keys",
	keyprobe.Rejects: "peer %s rejects these gossip keys, or this cluster name",
	keyprobe.Silent:  "peer %s does not respond",
}

// checkPeers asks the addresses in the join list of a valid file whether they accept its keys.
func (r *checkReport) checkPeers(file string) error {
	c, _, err := config.Read(file)
	if err != nil {
		return err
	}
	if len(c.GossipKeys) == 0 {
		return errors.New("--peers: the file has no gossip keys")
	}
	results := make([]keyprobe.Result, len(c.Join))
	var asking sync.WaitGroup
	for i, address := range c.Join {
		asking.Go(func() { results[i] = keyprobe.Ask(context.Background(), address, c.Cluster, c.GossipKeys) })
	}
	asking.Wait()
	r.Peers = map[string]keyprobe.Result{}
	for i, address := range c.Join {
		r.Peers[address] = results[i]
		r.print(stdout, fmt.Sprintf(peerLines[results[i]], address))
	}
	return nil
}
