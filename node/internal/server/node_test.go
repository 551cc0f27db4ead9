package server_test

import (
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/server"
	"github.com/openclaw/edge/node/nodetest/inside"
)

func init() {
	server.NewNode = func(c config.Config) (server.TestNode, error) {
		n, err := inside.New(c)
		if err != nil {
			return server.TestNode{}, err
		}
		parts := n
		return server.TestNode{Node: n, Server: parts.Server()}, nil
	}
}
