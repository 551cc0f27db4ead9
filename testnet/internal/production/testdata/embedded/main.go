// Embedded is a site that limits its visitors with a node of its own. Its arguments are the config file and the gossip address.
package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/middleware"
)

func main() {
	cfg, _, err := config.Read(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	cfg = cfg.Embedded()
	cfg.Node, cfg.Gossip = "embedded", os.Args[2]
	limiter, err := node.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	go func() { log.Fatal(limiter.Run(context.Background())) }()
	for ready, _ := limiter.Ready(); !ready; ready, _ = limiter.Ready() {
		time.Sleep(100 * time.Millisecond)
	}
	limited := limiter.Middleware(middleware.Config{Limit: "per-ip", ByAddress: true, OnFailure: middleware.FailOpenOnOutage})
	log.Fatal(http.ListenAndServe("127.0.0.1:8000", limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))))
}
