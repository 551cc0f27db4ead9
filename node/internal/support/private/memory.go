package private

// RatingBytes returns the heap that a *rating.Ratings needs.
var RatingBytes func(ratings any) int64

// ReservationBytes returns the heap that a *reserve.Reservations needs for reservations, and for idempotency keys.
var ReservationBytes func(reservations any) (reserved, keys int64)
