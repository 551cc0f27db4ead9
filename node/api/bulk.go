package api

import "time"

// UsagePage is one page of the export of all customers' usage of one limit.
type UsagePage struct {
	Keys  []string `json:"keys"` // the names of the parts of each key; see Values
	Usage []Used   `json:"usage"`
	Next  string   `json:"next,omitempty"` // ask the same node for ?from=NEXT to continue; "": this is the last page

	// StrictUnavailable is set if the limit needs a leader and this node cannot reach one. It gives
	// the reason. The usage may then be out of date.
	StrictUnavailable string `json:"strict_unavailable,omitempty"`
}

// Imported is the response to an import of plans.
type Imported struct {
	Customers      int      `json:"customers"`
	IgnoredColumns []string `json:"ignored_columns,omitempty"`
	Warnings       []string `json:"warnings,omitempty"` // cells that were applied, but may have been read differently than intended
	Nodes          int      `json:"nodes"`              // the number of nodes that have the changes
}

// Restored is the response to a restore.
type Restored struct {
	Cluster string    `json:"cluster"` // where the backup was made
	Node    string    `json:"node"`
	Time    time.Time `json:"time"`
	Buckets int       `json:"buckets"` // the number of buckets in the backup
	Stored  bool      `json:"stored"`  // false: the node has no store

	Dropped       int      `json:"dropped"`                  // the number of items that the node discarded during the restore, for example at max_buckets
	UnknownLimits []string `json:"unknown_limits,omitempty"` // the limits, "plan NAME" and "key NAME", whose data the config leaves without effect
	Lacks         string   `json:"lacks,omitempty"`          // what the node that made the backup lacked
}
