package private

// RatingBytes returns the heap that a *rating.Ratings needs, and how many subjects came from votes
// on this node and from elsewhere.
var RatingBytes func(ratings any) (bytes int64, own, copied uint32)

// ReservationBytes returns the heap that a *reserve.Reservations needs for reservations, and for
// idempotency keys.
var ReservationBytes func(reservations any) (reserved, keys int64)

// IsReserved returns a function that reports whether a key has an unfinished reservation in a
// *reserve.Reservations. It may be called under any lock.
var IsReserved func(reservations any) func(limit, key string) bool
