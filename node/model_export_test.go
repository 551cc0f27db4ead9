package node

import (
	"context"
	"net"
	"net/http"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/openclaw/edge/node/config"
)

// FrontEnds gives the model test, which is in package node_test, a node's real front ends without sockets.
type FrontEnds struct {
	HTTP       http.Handler
	Envoy      ratelimitv3.RateLimitServiceServer
	ServeRedis func(context.Context, net.Listener) error
	Reload     func(config.Config) error // does not use a file, because a file watcher would stop virtual time
}

func NewFrontEnds(n *Node) (FrontEnds, error) {
	s, err := newServer(n)
	if err != nil {
		return FrontEnds{}, err
	}
	reload := func(c config.Config) error {
		s.envoy.Replace(c.Envoy)
		return n.Replace(c.Limits, c.LimitsVersion)
	}
	return FrontEnds{HTTP: s, Envoy: s.envoy, ServeRedis: s.serveRedis, Reload: reload}, nil
}
