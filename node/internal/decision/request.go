package decision

import (
	"time"

	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Op is what a request does.
type Op uint8

// Only Take and Reserve can be denied.
const (
	Take    Op = iota
	Reserve    // take an estimate that is settled later
	Charge     // count usage that has already happened, even if the bucket is empty
	Credit     // give tokens back
	TopUp      // check the arguments of a top-up and read its bucket; package account then adds the capacity
	Read       // change nothing
	Reset      // clear the usage and the lockout
)

func (op Op) String() string {
	return [...]string{"take", "reserve", "charge", "credit", "topup", "buckets", "reset"}[op]
}

func (op Op) takes() bool { return op == Take || op == Reserve }

// Request is an operation on a limit, or on all limits of a group.
type Request struct {
	Op   Op
	Name string // name of the limit or group

	// Set is where Name is looked up. The first lookup sets it if it is nil, so all steps of a
	// request see the same limits, even across a reload. A front end that combines requests gives
	// them all one set. Once Set is filled in, the front end must not wait for more input from the
	// client, because the set could become outdated meanwhile.
	Set *limit.InForce

	// One of these three fields identifies the customer.
	Key    string    // one key for all limits, with its parts joined by |
	Keys   Args      // the parts, by the names that the config gives them
	Source KeySource // extracts the parts from a request that a proxy describes

	keyAddress string // see SetKeyAddress

	// SourceID identifies the customer in the hash of an idempotency key when Source is set. It
	// holds all values that Source reads, or any other text that differs between customers. If it
	// is empty, the keys of the buckets are used.
	SourceID string

	AnyParts bool // Key may have more or fewer parts than the limit's key; set by all Go calls; see key.FromPath

	// Attributes describes the HTTP request that is being limited. Limits whose conditions do not
	// select it are skipped. nil: all limits apply.
	Attributes Attributes
	Client     denials.Client // the client of that request, for the denial log; may be nil
	Middleware bool           // the application itself describes the request, so the cost may be 0
	Preflight  bool           // limits whose keys the request lacks are skipped

	Cost    int64 // number of requests; for a single limit that counts an amount, it may be that amount instead
	HasCost bool  // if false, the cost is 1
	Amounts []Amount
	Missing Missing
	Report  bool // the take starts no lockout, for example because it only checks whether tokens were left before a charge

	Size    limit.Size // for limits that the caller sizes
	HasSize bool       // if false, such limits have their configured maximum
	Clamp   bool       // a size above that maximum is reduced to it, instead of being an error
	badSize error      // Parse's error for an invalid size, if only limits in shadow mode use the size

	WithoutMajority bool // a quota's reset with an idempotency key succeeds without a majority
	LockoutOnly     bool // a reset only ends the lockout, and keeps the usage
	HasHeaderKey    bool // the HTTP request has the header Idempotency-Key, which a reset does not read

	Caller *audit.Caller // who makes a credit, a refund or a reset, for the audit log; if nil, nothing is logged

	IdempotencyKey string // makes a retry count once; may be empty
	Anonymous      bool   // the caller has no API token

	Deadline time.Time // when a strict limit gives up as undecided, if that is early; see DeadlineFor

	TTL time.Duration // lifetime of a reservation or an idempotency key; 0 means reserve.DefaultTTL
	Age time.Duration // age of the take that a refund without an idempotency key undoes; 0 means that it is in the current window

	// Example shows, in the syntax of the front end, how to name these keys. It is used in errors,
	// and may be nil.
	Example func(op Op, name string, keys []string) string
}

// DeadlineFor returns Request.Deadline for a proxy that allows the request if it has no response
// within timeout. It leaves half of that time for the network, and at most a second.
func DeadlineFor(timeout time.Duration) time.Time {
	return time.Now().Add(timeout - min(timeout/2, time.Second))
}

// Amount is how much a request uses of something that limits count, such as tokens or money.
type Amount struct {
	Name  string
	Value int64
}

// Missing selects how a limit that counts an amount is priced if the request does not give that amount.
type Missing uint8

// A credit or a read always treats a missing amount as 0.
const (
	MissingIsError Missing = iota
	MissingIsZero          // nothing is taken, but a token must be left: proxies and middleware do not know amounts in advance
	MissingIsCost          // the request's cost is used as the amount, because Envoy sends one number for all limits
)

// KeySource finds a limit's key in a request that a proxy describes.
type KeySource interface {
	// Key returns the key for a limit. Its text must stay valid while the Result is in use; nothing
	// keeps it longer.
	Key(l *limiter.Limit) (key.Key, error)
}

func (req *Request) cost() int64 {
	if req.HasCost {
		return req.Cost
	}
	return 1
}
