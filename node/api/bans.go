package api

import "time"

// Bans is the response of GET /v1/bans.
type Bans struct {
	Bans  []Ban `json:"bans"`  // the longest first, and those in shadow mode last
	Total int   `json:"total"` // more than len(Bans) if the list is cut
}

// Ban is a key that has used up a limit with count_when, or is locked out of any limit.
type Ban struct {
	Limit string `json:"limit"`
	Key   string `json:"key"`

	// State is "banned" for a limit with count_when, "locked" for any other limit, and "shadow" if
	// the ban is not enforced.
	State string `json:"state"`

	// Until is when the limit would tell a request to retry. It is nil in shadow mode, and if
	// waiting does not help.
	Until *time.Time `json:"until,omitempty"`

	// LockoutPending means that Until includes a lockout that the key's next request would start.
	// Without a request, the ban ends sooner.
	LockoutPending bool `json:"lockout_pending,omitempty"`
}
