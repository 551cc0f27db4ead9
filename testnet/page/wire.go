package page

import "github.com/openclaw/edge/testnet/local"

// hello is what stays the same.
type hello struct {
	Regions []string        `json:"regions"`
	Nodes   []local.Machine `json:"nodes"`
	Links   []pair          `json:"links"`
	Limits  []helloLimit    `json:"limits"`
	Loads   []float64       `json:"loads"`
	Flood   float64         `json:"flood"` // takes a second
}

type helloLimit struct {
	Name     string  `json:"name"`
	Policy   string  `json:"policy"`
	Capacity float64 `json:"capacity"` // tokens
	Rate     float64 `json:"rate"`     // tokens a second
	Window   string  `json:"window"`   // of a limit without a rate: per minute, at once, …
	Backup   bool    `json:"backup"`

	Unit      string   `json:"unit"`
	Unlimited bool     `json:"unlimited"`
	Traits    []string `json:"traits"`

	InFlight bool         `json:"in_flight"`
	Plans    []helloLimit `json:"plans"` // the limit with the sizes of each plan, and with that plan's name
}

// state is everything that changes, as of one moment.
type state struct {
	Seq     uint64        `json:"seq"`
	At      float64       `json:"t"`
	Status  line          `json:"status"`
	Why     []explanation `json:"why"`
	Regions []regionState `json:"regions"`
	Nodes   []nodeState   `json:"nodes"`
	Links   []linkState   `json:"links"`
	Limits  []limitState  `json:"limits"`
	Buckets []bucketState `json:"buckets"`
	KV      storeState    `json:"kv"`
	Redis   storeState    `json:"redis"`
	Slow    bool          `json:"slow"`
	Flood   bool          `json:"flood"`
	Load    float64       `json:"load"`

	Traffic   trafficState `json:"traffic"`
	Snapshots line         `json:"snapshots"` // where they go
	Backlog   string       `json:"backlog"`
}

// decisions is the rates, per second, at which nodes decide. A request to a group counts for each of its limits.
type decisions struct {
	Allowed float64 `json:"allowed"`
	Denied  float64 `json:"denied"`
}

type trafficState struct {
	decisions
	Failing  float64        `json:"failing"` // requests of the load per second that no node answers
	Failed   uint64         `json:"failed"`  // the same, in total
	Requests []requestCount `json:"requests"`
}

// requestCount is a series of a node's openclaw_http_requests_total.
type requestCount struct {
	Node   string  `json:"node"`
	Route  string  `json:"route"` // with the method
	Status string  `json:"status"`
	Count  float64 `json:"count"`
}

type regionState struct {
	Name string `json:"name"`
	Mode string `json:"mode"` // of its switch
	Word string `json:"word"`
	Tone string `json:"tone"`

	IsUnscraped bool `json:"unscraped"`
}

type nodeState struct {
	decisions
	Up         bool     `json:"up"`
	FailoverTo []string `json:"failover_to"` // the nodes that have lately answered in its place

	Name      string  `json:"name"`
	Word      string  `json:"word"` // ready, not ready, paused, starting, stopping, down
	Reason    string  `json:"reason"`
	Reachable int     `json:"reachable"`
	Members   int     `json:"members"`
	Speed     float64 `json:"speed"`    // of the quorum clock, 0–1
	Snapshot  float64 `json:"snapshot"` // its age in seconds; −1: none yet
}

type linkState struct {
	pair
	Mode  string `json:"mode"`  // of its switch
	There bool   `json:"there"` // cut from From to To, whatever for
	Back  bool   `json:"back"`
	Slow  bool   `json:"slow"`
	linkReport
}

// linkReport is what the running nodes of two regions report about each other.
type linkReport struct {
	Unreachable bool     `json:"unreachable"` // at least one does not reach another
	RTT         *float64 `json:"rtt"`         // ms, the mean; null: not measured
	Lag         float64  `json:"lag"`         // ms, the age of the oldest change that is not acknowledged
}

type limitState struct {
	Rates       []*float64 `json:"rates"` // tokens a second, by region; of a quota, what is left of the first key shown
	Admitted    int64      `json:"admitted"`
	Ideal       int64      `json:"ideal"`
	Offered     int64      `json:"offered"`
	Backup      int64      `json:"backup"`
	MinuteTaken int64      `json:"minute_admitted"`
	MinuteIdeal int64      `json:"minute_ideal"`
	Excess      int64      `json:"excess"` // the most tokens by which one customer was ahead of the ideal node
	Remark      string     `json:"remark"`

	DeniesAll []bool      `json:"denies_all"` // by region
	Decisions decisions   `json:"decisions"`  // unlike the sums, with the user's requests
	Plans     []planState `json:"plans"`      // in the order of helloLimit.Plans
}

// planState is the tokens of the simulated customer on a plan.
type planState struct {
	Admitted int64 `json:"admitted"`
	Ideal    int64 `json:"ideal"`
	Excess   int64 `json:"excess"`
}

type bucketState struct {
	Limit    string     `json:"limit"`
	Key      string     `json:"key"`
	Plan     string     `json:"plan"`
	Capacity float64    `json:"capacity"`
	Ideal    float64    `json:"ideal"`  // tokens on the ideal node
	Levels   []*float64 `json:"levels"` // tokens, by node; null: it does not know the bucket, or does not run
}

type storeState struct {
	line
	Fault string `json:"fault"` // of its switch
}
