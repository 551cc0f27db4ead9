package forwarded

import "net/http"

// Fields of api.HeaderRequest that say how to decide the request.
const (
	// AttrPreflight, if "1", skips the limits whose keys the request lacks.
	AttrPreflight = "preflight"

	// AttrRefundable, if "1", says that the take may be refunded. If a refund would need an
	// idempotency key, the node lists AttrKeyed among the attributes that it needs from the client.
	AttrRefundable = "refundable"

	// AttrReplaced, if "1", says that the peer is not the connection's, but an address from a
	// header that the server or the application has put in its place.
	AttrReplaced = "peer_replaced"

	// AttrKeyAddress is the IPv6 address whose /64 is the take's default key. It is for limits with a
	// longer ipv6_prefix. The key itself stays a /64, because limits without a key setting would
	// otherwise count each address by itself.
	AttrKeyAddress = "key_address"

	// AttrKeyed has no value. When a node asks for it, the client adds an idempotency key to its
	// refundable takes.
	AttrKeyed = "idempotency_key"
)

// HeaderKeyNeeds accompanies api.HeaderNeeds. It lists the attributes that the keys read, without
// those of conditions, and may be empty.
const HeaderKeyNeeds = "X-RateLimit-Key-Needs"

// ClientAuthorization is the header to which a proxy copies its client's Authorization, if the
// check needs that header for the API token.
const ClientAuthorization = "X-Client-Authorization"

// MaxDescribed is the maximum length of api.HeaderRequest in bytes: enough for a JWT of 16 KiB and
// api.MaxDescription of other attributes. Clients count the URL too, so that a take stays within
// the 32 KiB that nodes accept as the head of a request.
const MaxDescribed = 28_000

// MaxCost is a copy of crdt.MaxUsed for the client, which does not import package crdt.
const MaxCost int64 = 1e12

// IsPreflight reports whether a request is a CORS preflight.
func IsPreflight(r *http.Request) bool {
	hasBody := r.ContentLength != 0 || len(r.TransferEncoding) > 0
	return r.Method == http.MethodOptions && !hasBody && r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != ""
}
