package forwarded

// Fields of api.HeaderRequest that say how to decide the request. Older nodes ignore them.
const (
	// AttrPreflight, if "1", skips the limits whose keys the request lacks.
	AttrPreflight = "preflight"

	// AttrRefundable, if "1", says that the take may be refunded. If that will require an idempotency key, the node asks for AttrKeyed.
	AttrRefundable = "refundable"

	// AttrKeyed has no value. A client that is asked for it gives its refundable takes an idempotency key.
	AttrKeyed = "idempotency_key"
)
