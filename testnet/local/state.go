package local

import (
	"github.com/openclaw/edge/node/api"
)

// Region is where nodes run. They are called eu-1, eu-2 and so on.
type Region struct {
	Name  string
	Nodes int
}

// Machine is where one node runs.
type Machine struct {
	Name    string `json:"name"`
	Region  string `json:"region"`
	HTTP    string `json:"http"` // HOST:PORT; "" where nothing listens
	Metrics string `json:"metrics"`
}

// State is a node as it shows itself at one moment.
type State struct {
	Up      bool // a process runs
	Stopped bool // it is not up because of Stop, rather than a crash
	Exiting bool // it is not up, but cannot be started yet
	Ready   bool // as /readyz says
	Reason  string
	Failure string           // why it is not up, if it could not start or has exited by itself
	Cluster api.Cluster      // as GET /v1/cluster
	Limits  map[string]Limit // as its metrics say
}

// Limit is a limit on one node.
type Limit struct {
	Configured, Refill        float64 // tokens a second: by the config, and now, as openclaw_token_bucket_refill_rate
	Allowed, Rejected, Backup uint64  // takes since the node's start
	Shadow                    uint64  // further takes, which only shadow mode has allowed
}
