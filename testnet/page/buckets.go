package page

import (
	"encoding/json"
	"net/url"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/sim"
)

// bucketsShown is how many buckets of a limit the page shows.
const bucketsShown = 6

// rest is the pause after reading the buckets, as a multiple of the time that the reading took. It
// bounds the cost of a config with many limits.
const rest = 10

// lookAtBuckets reads the buckets, unless it is still pausing after the last reading.
func (h *hub) lookAtBuckets(s *sight) {
	if s.at < h.lookAgain {
		return
	}
	began := time.Now()
	h.buckets = h.traffic.buckets(s)
	h.lookAgain = s.at + rest*time.Since(began)
}

// buckets reads the buckets of the customers on every node. The heavy customer's comes first.
func (t *traffic) buckets(s *sight) (list []bucketState) {
	for _, d := range s.limits {
		shown := 0
		for _, st := range t.streams {
			i := slices.IndexFunc(st.limits, func(own crdt.Definition) bool { return own.Name == d.Name })
			if i < 0 || st.limits[i].Capacity == crdt.Unlimited {
				continue
			}
			shown++
			if shown > bucketsShown || shown > 1 && !hasCustomers(d) {
				break
			}
			list = append(list, t.bucket(&st.limits[i], &st.customer))
		}
	}
	return list
}

func (t *traffic) bucket(d *crdt.Definition, c *customer) bucketState {
	b := bucketState{Limit: d.Name, Key: c.bucketKey(d), Plan: c.plan, Capacity: capacityOf(d)}
	if ideal := t.level(t.ideal, t.ideal.Cluster.Machines[0], d, b.Key); ideal != nil {
		b.Ideal = *ideal
	}
	for _, m := range t.cluster.Cluster.Machines {
		b.Levels = append(b.Levels, t.level(t.cluster, m, d, b.Key))
	}
	return b
}

// level returns the tokens of a bucket on a node, or nil if the node does not serve.
func (t *traffic) level(net *local.Testnet, m *sim.Machine, d *crdt.Definition, key string) *float64 {
	if !m.Fit() {
		return nil
	}
	if d.InFlight { // it has no buckets to look at
		var b api.Bucket
		body, err := t.endpoint(net, m).call("GET", "/v1/buckets/"+d.Name+"/"+url.PathEscape(key), "")
		if err != nil || json.Unmarshal(body, &b) != nil {
			return nil
		}
		free := float64(b.Tokens) - b.Debt // without what a partition withholds
		return &free
	}
	b, err := m.Node.Look(d.Name, key)
	if err != nil {
		return nil
	}
	level := round(float64(b.Level)/float64(crdt.Token), 10)
	return &level
}
