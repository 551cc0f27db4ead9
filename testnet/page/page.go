package page

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/openclaw/edge/testnet/local"
)

// readHeader bounds how long a request may take to arrive, idle how long a connection is kept.
const (
	readHeader = 5 * time.Second
	idle       = time.Minute
)

// Run plays a testnet under a load that fits its limits, and serves the page on l until ctx ends. Until then the testnet
// is the page's, then its maker closes it. When Run returns, nothing that it started is alive.
//
//	part   owns                              leaves
//	hub    the testnet, and what is known    when ctx ends, or serve has failed
//	scrape the nodes' request counters      with the hub
//	serve  the listener, a request each      when the hub has left, which ends all event streams
func Run(ctx context.Context, testnet *local.Testnet, l net.Listener) error {
	return RunWithAlerts(ctx, testnet, l, nil)
}

// RunWithAlerts is Run with a card for the status handler of alerts.Rehearse.
func RunWithAlerts(ctx context.Context, testnet *local.Testnet, l net.Listener, status http.Handler) (err error) {
	h, err := newHub(testnet)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, h.traffic.close()) }()
	h.alerts = status
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	server := &http.Server{Handler: h.handler(), ReadHeaderTimeout: readHeader, IdleTimeout: idle, ErrorLog: log.New(io.Discard, "", 0)}
	served := make(chan error, 1)
	go func() {
		defer stop()
		served <- server.Serve(l)
	}()
	var scraping sync.WaitGroup
	defer scraping.Wait()
	scraping.Go(func() { h.requests.scrape(ctx, h.machines) })
	h.run(ctx)

	late, done := context.WithTimeout(context.WithoutCancel(ctx), readHeader)
	defer done()
	if server.Shutdown(late) != nil {
		server.Close()
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
