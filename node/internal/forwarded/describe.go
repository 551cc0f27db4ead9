package forwarded

import "net/http"

// Fields of api.HeaderRequest that say how to decide the request. Older nodes ignore them.
const (
	// AttrPreflight, if "1", skips the limits whose keys the request lacks.
	AttrPreflight = "preflight"

	// AttrRefundable, if "1", says that the take may be refunded. If that will require an idempotency key, the node asks for AttrKeyed.
	AttrRefundable = "refundable"

	// AttrKeyed has no value. A client that is asked for it gives its refundable takes an idempotency key.
	AttrKeyed = "idempotency_key"
)

// MaxCost is crdt.MaxUsed, for the client, which does not import that package.
const MaxCost int64 = 1e12

// IsPreflight reports whether a request is a CORS preflight.
func IsPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != "" &&
		r.ContentLength == 0 && len(r.TransferEncoding) == 0
}
