package server_test

import (
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/server"
	"github.com/openclaw/edge/node/internal/support/testhook"
)

func init() {
	server.NewNode = func(c config.Config) (server.TestNode, error) {
		n, err := node.New(c)
		if err != nil {
			return server.TestNode{}, err
		}
		parts := testhook.Parts(n).(interface{ Server() *server.Server })
		return server.TestNode{Node: n, Server: parts.Server()}, nil
	}
}
