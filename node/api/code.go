package api

// Code identifies an error to programs, whatever its wording. It is the field "code" of every error
// response of a node.
type Code string

// Every code except CodeOther guarantees that the request changed nothing. Later versions may add
// codes: treat those like CodeOther.
const (
	CodeNotApplied         Code = "not_applied"         // the request changed nothing
	CodeLoading            Code = "loading"             // the node is still loading its data
	CodeNoRoute            Code = "no_route"            // the node has no such endpoint
	CodeUnknownName        Code = "unknown_name"        // the request has a parameter, key or amount that is not accepted
	CodeReservationExpired Code = "reservation_expired" // the reservation is too old to be remembered, so an earlier settlement may have counted
	CodeInvalidToken       Code = "invalid_token"       // the API's token is wrong or missing, or the node has none that the endpoint accepts
	CodeUnknownLimit       Code = "unknown_limit"       // no limit or group has that name
	CodeOther              Code = "other"               // only the status and the reason describe the error
)
