// Package observed has the bodies of POST /v1/observe, with which callers report responses to the
// limits that count by status.
package observed

// MaxBatch is the largest number of responses in a Batch.
const MaxBatch = 1000

// Batch is the body of a request that reports several responses. It may be empty, to learn
// Result.Limits.
type Batch struct {
	Responses []Response `json:"responses"`
}

// Response is one response of a Batch.
type Response struct {
	Status  int    `json:"status"`
	Request string `json:"request"` // a description, as in api.HeaderRequest. The node reads the keys from it, as their configs say
}

// Result is the body of the response.
type Result struct {
	Counted int     `json:"counted"`         // how many times a bucket has counted a response
	Limits  []Limit `json:"limits,omitzero"` // only for a Batch
}

// Limit says what a limit needs to count a response. Attributes have their names in a description,
// such as path or header.user-agent.
type Limit struct {
	Name       string   `json:"limit"`
	Statuses   []string `json:"statuses"`
	Key        []string `json:"key_attributes,omitempty"`
	Conditions []string `json:"condition_attributes,omitempty"`

	PresenceOnly []string `json:"presence_attributes,omitempty"` // the headers in Conditions whose values do not matter
	Logged       []string `json:"logged_attributes,omitempty"`   // wanted for the log line of a ban, but not needed to count
}
