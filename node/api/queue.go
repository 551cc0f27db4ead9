package api

// The request headers of the routes below /v1/wait. Other routes ignore them.
const (
	HeaderWait     = "X-RateLimit-Wait"     // the longest wait, or the length of a pause, from 1ms to 10m
	HeaderTenant   = "X-RateLimit-Tenant"   // see Queue.Tenant
	HeaderPriority = "X-RateLimit-Priority" // see Queue.Priority
	HeaderQueue    = "X-RateLimit-Queue"    // see Queue.Limit
)

// Queue says how a request waits for its turn at a shared bucket.
type Queue struct {
	Limit    string   // the limit whose bucket has the queue; required for a group
	Tenant   string   // up to 255 bytes; within a priority, tenants get equal shares
	Priority Priority // "": PriorityNormal
}

// Priority orders the requests in a queue. Lower priorities can starve until their deadline.
type Priority string

// The priorities, in the order in which they are served.
const (
	PriorityHigh   Priority = "high"
	PriorityNormal Priority = "normal"
	PriorityLow    Priority = "low"
)

// Paused is the response to a pause.
type Paused struct {
	PausedForMS int64 `json:"paused_for_ms"` // the time left, which an earlier pause may have made longer
}

// Reported is the response to a report of a provider's remaining tokens.
type Reported struct {
	LoweredBy int64 `json:"lowered_by"` // in tokens; 0 if the bucket held no more than the reported number
}

// QueueState says that a wait was denied because of the queue, before its time was up. The request
// may be repeated.
type QueueState string

// The values of QueueState.
const (
	QueueFull        QueueState = "full"        // the queue has no room, or a request with precedence has displaced this one
	QueueUnavailable QueueState = "unavailable" // the node is stopping or cannot refill the limit, so try another
)
