package reserve

import "github.com/prometheus/client_golang/prometheus"

var (
	descReservationsHeld    = prometheus.NewDesc("openclaw_reservations_held", "Number of reservations that this node tracks, by state.", []string{"state"}, nil)
	descReservationsFill    = prometheus.NewDesc("openclaw_reservations_fill_ratio", "Fraction of each bound on reservations that is in use. At 1, requests are rejected.", []string{"bound"}, nil)
	descKeysHeld            = prometheus.NewDesc("openclaw_idempotency_keys_held", "Number of requests with an idempotency key that this node remembers, apart from reservations.", []string{"table"}, nil)
	descKeysLimit           = prometheus.NewDesc("openclaw_idempotency_keys_limit", "Number of remembered requests at which this node accepts no new idempotency keys.", []string{"table"}, nil)
	descKeysIgnored         = prometheus.NewDesc("openclaw_idempotency_keys_ignored_total", "Requests whose idempotency key was ignored for lack of room.", nil, nil)
	descReservations        = prometheus.NewDesc("openclaw_reservations_total", "Reserve, renew and settle requests, and expired reservations, by result.", []string{"result"}, nil)
	descReserved            = prometheus.NewDesc("openclaw_reservations_open_tokens", "Tokens held by open reservations, summed over all keys. For a concurrency limit, the number of requests in flight.", []string{"bucket"}, nil)
	descReservationsRefused = prometheus.NewDesc("openclaw_reservations_refused_total", "Reservations from peers and stores that this node rejected, by reason.", []string{"reason"}, nil)
)

func (r *Reservations) collectBounds(gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	r.mu.Lock()
	size, waiting, requests := r.size(), r.states[reservationWaiting], [...]int{r.requests(keysBudget), r.requests(resetsBudget)}
	r.mu.Unlock()
	gauge(descReservationsFill, float64(size)/float64(r.bounds.all), "node")
	gauge(descReservationsFill, float64(r.shares.largest())/float64(r.bounds.share), "key")
	gauge(descReservationsFill, float64(waiting)/float64(r.bounds.waiting), "waiting")
	for i, table := range [...]string{"requests", "quota_resets"} {
		gauge(descKeysHeld, float64(requests[i]), table)
		gauge(descKeysLimit, float64(r.bounds.keys), table)
	}
}

// Collect tells what the table of reservations counts.
func (r *Reservations) Collect(gauge, counter func(d *prometheus.Desc, v float64, labels ...string)) {
	held, n := r.inStates(), r.counts
	for state, name := range [reservationStates]string{"open", "settled", "freed", "waiting"} {
		gauge(descReservationsHeld, float64(held[state]), name)
	}
	r.collectBounds(gauge)
	counter(descKeysIgnored, float64(n.keysIgnored.Load()))
	limits, _ := r.Takes.Limits()
	for _, l := range limits {
		gauge(descReserved, float64(r.OfLimit(l.Name)), l.Name)
	}
	for _, it := range []struct {
		d     *prometheus.Desc
		label string
		count uint64
	}{
		{descReservations, "reserved", n.reserved.Load()}, {descReservations, "refused", n.refused.Load()},
		{descReservations, "settled", n.settled.Load()}, {descReservations, "repeated", n.repeated.Load()},
		{descReservations, "contradicted", n.contradicted.Load()}, {descReservations, "full", n.full.Load()},
		{descReservations, "freed", n.freed.Load()}, {descReservations, "renewed", n.renewed.Load()},
		{descReservationsRefused, "clock", n.early.Load()}, {descReservationsRefused, "memory", n.noMemory.Load()},
	} {
		counter(it.d, float64(it.count), it.label)
	}
}
