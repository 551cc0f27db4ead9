package client

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"strings"
	"syscall"
	"time"
)

// A process that cannot open a socket learns nothing about a node, and may still have connections
// to it. See "Calls in flight" in DESIGN.md.

const (
	filePatience = time.Second // since the node's last response, or the first failure after it
	filePause    = 20 * time.Millisecond
)

// lacksFiles reports whether the process or the machine has too many open files. The text
// of ENFILE begins with that of EMFILE.
func lacksFiles(err error) bool {
	return errors.As(err, new(unconnectedError)) && strings.Contains(err.Error(), syscall.EMFILE.Error())
}

// send is sendOnce, but waits for a pooled connection while it can open none.
func (c *Client) send(ctx context.Context, n *node, call call, timeout, announced time.Duration) (*http.Response, []byte, error) {
	for {
		resp, body, err := c.sendOnce(ctx, n, call, timeout, announced)
		mayWait := !call.check && call.queue == nil
		if err == nil || !mayWait || !lacksFiles(err) || !n.mayFreeConnection(max(timeout, filePatience)) {
			return resp, body, err
		}
		select {
		case <-time.After(rand.N(filePause)):
		case <-ctx.Done():
			return nil, nil, err
		}
	}
}

// mayFreeConnection reports whether a call that lacks a file should keep waiting for n.
func (n *node) mayFreeConnection(patience time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.starvedAt.After(n.respondedAt) {
		n.starvedAt = time.Now()
	}
	return time.Since(n.starvedAt) < patience
}
