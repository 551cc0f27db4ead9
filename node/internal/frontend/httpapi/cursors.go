package httpapi

import (
	"math/rand/v2"
	"net/http"
	"sync"

	"github.com/openclaw/edge/node/api"
)

// customerCursors remembers the latest cursors of GET /-/plans. A position is an index into the
// table of one process, so no other process may accept its cursor. Clients read a cursor as 32 bits,
// which are too few for the index and a process ID. So it is a random number, which only this
// process can look up.
type customerCursors struct {
	mu     sync.Mutex // guards the fields below
	issued [1024]struct{ cursor, index uint32 }
	next   int // the entry of issued to replace
}

var errForeignCursor = &api.Refusal{Status: http.StatusConflict,
	Detail: "from: the cursor belongs to another node or an earlier run of this node, or has expired; restart the list and request all pages from the same node"}

// issue returns a cursor for an index. 0 stands for the end of the list.
func (c *customerCursors) issue(index uint32) uint32 {
	if index == 0 {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := &c.issued[c.next]
	c.next = (c.next + 1) % len(c.issued)
	entry.cursor = api.MinCustomersCursor | rand.Uint32()
	entry.index = index
	return entry.cursor
}

// indexOf returns the index of a cursor. 0 stands for the start of the list.
func (c *customerCursors) indexOf(cursor uint32) (uint32, error) {
	if cursor == 0 {
		return 0, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, entry := range &c.issued {
		if entry.cursor == cursor {
			return entry.index, nil
		}
	}
	return 0, errForeignCursor
}
