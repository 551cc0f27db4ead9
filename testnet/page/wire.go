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
	Offered float64       `json:"offered"` // takes a second
}

type regionState struct {
	Name string `json:"name"`
	Mode string `json:"mode"` // of its switch
	Word string `json:"word"`
	Tone string `json:"tone"`

	IsUnscraped bool `json:"unscraped"`
}

type nodeState struct {
	Name      string  `json:"name"`
	Word      string  `json:"word"` // ready, not ready, paused, starting, down
	Reason    string  `json:"reason"`
	Reachable int     `json:"reachable"`
	Members   int     `json:"members"`
	Speed     float64 `json:"speed"`    // of the quorum clock, 0–1
	Snapshot  float64 `json:"snapshot"` // its age in seconds; −1: none yet
}

type linkState struct {
	pair
	Mode  string  `json:"mode"`  // of its switch
	There bool    `json:"there"` // cut from From to To, whatever for
	Back  bool    `json:"back"`
	Slow  bool    `json:"slow"`
	Delay float64 `json:"delay"` // ms, one way
	Lag   float64 `json:"lag"`   // ms, the worse direction
}

type limitState struct {
	Rates       []*float64 `json:"rates"` // tokens a second, by region; of a quota, what is left of the first key shown
	Admitted    int64      `json:"admitted"`
	Ideal       int64      `json:"ideal"`
	Offered     int64      `json:"offered"`
	Backup      int64      `json:"backup"`
	MinuteTaken int64      `json:"minute_admitted"`
	MinuteIdeal int64      `json:"minute_ideal"`
	Overdraft   *float64   `json:"overdraft"` // tokens over the limit, the worst so far; null: not measured
	Remark      string     `json:"remark"`
}

type bucketState struct {
	Limit    string     `json:"limit"`
	Key      string     `json:"key"`
	Plan     string     `json:"plan"`
	Capacity float64    `json:"capacity"`
	Ideal    float64    `json:"ideal"`  // tokens that one bucket would hold, had it admitted the same
	Levels   []*float64 `json:"levels"` // tokens, by node; null: it does not know the bucket, or does not run
}

type storeState struct {
	Fault  string `json:"fault"`
	Word   string `json:"word"`
	Tone   string `json:"tone"`
	Detail string `json:"detail"`
	Active bool   `json:"-"` // snapshots go there now
}
