package api

import "time"

// ReasonNoKey appears only in the denial log. It means that the request had no usable key for a
// limit. Such a request gets 400, unless the limit is in shadow mode.
const ReasonNoKey Reason = "no_key"

// Denials is the response of GET /v1/denials.
type Denials struct {
	Denials []Denial `json:"denials"` // most denied first
	Dropped uint64   `json:"dropped"` // denials whose rows were replaced for lack of room
	Missing []string `json:"missing"` // members whose denials are not included

	// Since is the time from which the members that responded have a record of every denial. It is
	// at most an hour ago.
	Since time.Time `json:"since"`
}

// Denial summarizes the recent denials for one limit, key and reason.
type Denial struct {
	Limit   string         `json:"limit"`
	Key     string         `json:"key"` // empty for ReasonNoKey
	Reason  Reason         `json:"reason"`
	Shadow  bool           `json:"shadow"` // the requests were allowed, because the limit is in shadow mode
	Locked  bool           `json:"locked"` // the key was locked out at the last denial
	Count   uint64         `json:"count"`
	Cost    int64          `json:"cost"` // the cost of the last denied request
	FirstAt time.Time      `json:"first_at"`
	LastAt  time.Time      `json:"last_at"`
	Request *DeniedRequest `json:"request,omitempty"` // a recent denied request; nil if the caller did not describe it
}

// DeniedRequest is a sample of an HTTP request. Each field has at most 128 bytes, and is empty if
// it is unknown.
type DeniedRequest struct {
	Method string `json:"method"`
	Host   string `json:"host"`
	Path   string `json:"path"` // without the query
	IP     string `json:"ip"`
}
