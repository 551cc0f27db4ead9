package reserve

import "github.com/prometheus/client_golang/prometheus"

var (
	descReservationsHeld    = prometheus.NewDesc("openclaw_reservations_held", "Number of reservations that this node tracks, by state.", []string{"state"}, nil)
	descReservationsLimit   = prometheus.NewDesc("openclaw_reservations_limit", "Number of tracked reservations at which this node rejects new ones.", nil, nil)
	descReservations        = prometheus.NewDesc("openclaw_reservations_total", "Reserve, renew and settle requests, and expired reservations, by result.", []string{"result"}, nil)
	descReserved            = prometheus.NewDesc("openclaw_reservations_open_tokens", "Tokens held by open reservations, summed over all keys. For a concurrency limit, the number of requests in flight.", []string{"bucket"}, nil)
	descReservationsRefused = prometheus.NewDesc("openclaw_reservations_refused_total", "Reservations from peers and stores that this node rejected, by reason.", []string{"reason"}, nil)
)

// Collect tells what the table of reservations counts.
func (r *Reservations) Collect(gauge, counter func(d *prometheus.Desc, v float64, labels ...string)) {
	held, n := r.inStates(), &r.counts
	for state, name := range [reservationStates]string{"open", "settled", "freed", "waiting"} {
		gauge(descReservationsHeld, float64(held[state]), name)
	}
	gauge(descReservationsLimit, float64(r.bounds.all))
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
