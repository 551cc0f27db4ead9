package page

import (
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/sim"
)

const floodPerSecond = 500

// load is the takes that are asked of the cluster. It belongs to the hub.
type load struct {
	flows    []*sim.Flow
	normal   []float64 // takes a second of each flow
	flood    *sim.Flow
	times    float64
	flooding bool
}

// newLoad asks for more than the limits allow of some keys, for less of others.
func newLoad() *load {
	flow := func(limit, key string, perSecond float64, keys int, zipf float64) *sim.Flow {
		return &sim.Flow{ID: judge.ID{Limit: limit, Key: key}, PerSecond: perSecond, Keys: keys, Zipf: zipf}
	}
	l := &load{times: 1, flood: flow("per-ip", "stranger-", floodPerSecond, 0, 0), flows: []*sim.Flow{
		flow("per-user", "user-", 90, 4, 1.5), flow("tenant", "tenant-", 260, 4, 1.3), flow("per-ip", "10.0.0.", 120, 50, 1.4)}}
	l.flood.New = true
	for _, f := range l.flows {
		l.normal = append(l.normal, f.PerSecond)
	}
	return l
}

// now is the flows of the next step.
func (l *load) now() (flows []*sim.Flow) {
	if l.times > 0 {
		for i, f := range l.flows {
			f.PerSecond = l.normal[i] * l.times
			flows = append(flows, f)
		}
	}
	if l.flooding {
		flows = append(flows, l.flood)
	}
	return flows
}

// perSecond is the takes offered in the mean.
func (l *load) perSecond() (sum float64) {
	for _, f := range l.now() {
		sum += f.PerSecond
	}
	return sum
}
