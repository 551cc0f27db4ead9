package ctl

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/openclaw/edge/node/api"
)

// pageAttempts is enough for a load balancer that chooses among seven nodes at random to miss the
// right one less than once in a million pages.
const pageAttempts = 100

// fetchPage calls fetch, and repeats that while the page's cursor reaches a node that cannot use it,
// as it does through a load balancer.
func (s *session) fetchPage(hasCursor bool, fetch func() error) error {
	err := fetch()
	for attempt := 1; hasCursor && isConflict(err) && attempt < pageAttempts; attempt++ {
		s.http.CloseIdleConnections() // some load balancers choose a node for each connection
		err = fetch()
	}
	return err
}

func isConflict(err error) bool {
	var p *problem
	return errors.As(err, &p) && p.status == http.StatusConflict || errors.Is(err, errEarlyEnd)
}

var errEarlyEnd = errors.New("the list ended early, because the page came from a node of an earlier release, or its customers were just removed; " +
	"repeat the command, with --addr set to one node")

// fetchCustomers returns a page of customers. With -o json, it also prints the page.
func fetchCustomers(s *session, from uint32, filter string) (page api.Customers, err error) {
	var status int
	var body []byte
	err = s.fetchPage(from != 0, func() (err error) {
		status, body, err = s.call(http.MethodGet, fmt.Sprint("/-/plans?from=", from, filter))
		var head struct{ Customers [1]*struct{} }
		if err == nil && from >= api.MinCustomersCursor && json.Unmarshal(body, &head) == nil && head.Customers[0] == nil {
			return errEarlyEnd // such a node reads the cursor as an index beyond its table
		}
		return err
	})
	_, err = s.decode(status, body, err, &page)
	return page, err
}
