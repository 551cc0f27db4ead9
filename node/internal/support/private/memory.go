package private

// RatingBytes returns the heap that a *rating.Ratings needs, and how many subjects came from votes on this node and from elsewhere.
var RatingBytes func(ratings any) (bytes int64, own, copied uint32)

// ReservationBytes returns the heap that a *reserve.Reservations needs for reservations, and for idempotency keys.
var ReservationBytes func(reservations any) (reserved, keys int64)
