package api

import "time"

// Chain is the balance of quotas that are spent in order.
type Chain struct {
	Quotas    []string `json:"quotas"`
	Left      int64    `json:"left"` // the sum over all quotas; a quota in debt counts as 0
	Unlimited bool     `json:"unlimited,omitempty"`
}

// TopUp is one entry in a list of top-ups.
type TopUp struct {
	ID      string    `json:"id"`
	Tokens  int64     `json:"tokens"`
	At      time.Time `json:"at"` // the time of the last request to add this top-up
	Revoked bool      `json:"revoked"`
	Expired bool      `json:"expired,omitempty"` // its window has ended
}

// TopUps is a page of the top-ups of one key, in the order of their IDs.
type TopUps struct {
	Limit  string  `json:"limit"`
	Key    string  `json:"key"`
	TopUps []TopUp `json:"top_ups"`
	Next   string  `json:"next,omitempty"`    // the value of ?after= for the next page; "": there is none
	ReadAs string  `json:"read_as,omitempty"` // see Customer.ReadAs
}
