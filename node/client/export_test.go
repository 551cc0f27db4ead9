package client

import (
	"testing"
	"time"
)

var realDefaultTimeout = defaultTimeout

func init() { defaultTimeout = 10 * time.Second } // the machine may be busy

// UseRealDefaultTimeout is for tests in virtual time, which must not be parallel.
func UseRealDefaultTimeout(t *testing.T) {
	usual := defaultTimeout
	defaultTimeout = realDefaultTimeout
	t.Cleanup(func() { defaultTimeout = usual })
}

// UseDefaultWindow bounds the calls of a client that has a Transport, as if it had none.
func UseDefaultWindow(c *Client) { c.window.least, c.window.most = minWindow, maxWindow }
