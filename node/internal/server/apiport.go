package server

import (
	"context"
	"errors"
	"sync"

	"golang.org/x/sync/errgroup"
)

// apiPort is the API's listener on a node with DeferAPI.
type apiPort struct {
	mu    sync.Mutex                   // held while the port opens or closes; no request needs it
	open  func() (func() error, error) // returns the next value of close; nil unless the node is running
	close func() error                 // nil while the port is closed
}

// SetAPIOpen opens or closes the API's port while Run is running, on a node with DeferAPI.
func (s *Server) SetAPIOpen(open bool) (err error) {
	p := &s.apiPort
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case open && p.open == nil:
		err = errors.New("node: the API can be opened only on a running node with ServeAPI and DeferAPI")
	case open && p.close == nil:
		p.close, err = p.open()
	case !open && p.close != nil:
		err = p.close()
		p.close = nil
	}
	return err
}

func (p *apiPort) setOpener(open func() (func() error, error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open = open
}

// listenOnDemand lets SetAPIOpen control the listeners until ctx is done.
func (s *Server) listenOnDemand(ctx context.Context) error {
	s.apiPort.setOpener(func() (func() error, error) { return s.open(ctx) })
	s.startedWithoutPorts()
	<-ctx.Done()
	s.apiPort.setOpener(nil)
	return s.SetAPIOpen(false)
}

// open listens until stop is called.
func (s *Server) open(ctx context.Context) (stop func() error, err error) {
	if err := s.bindAll(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var g errgroup.Group
	s.listen(ctx, &g, nil)
	return func() error {
		cancel()
		return g.Wait()
	}, nil
}
