// Package clients has only tests. They play node/client/testdata/scenarios.json and readiness.json
// with the Go, JavaScript and Python clients.
//
//	test ── JSON lines ──▶ driver ─▶ client ─▶ three proxies ─▶ three nodes
//	  └────── injects faults and counts requests ──┘
//
// To play one scenario with one driver:
//
//	go test ./testnet/internal/clients -run 'TestClients/scenarios/js/a_block'
//
// The protocol of the drivers is described below the package clause.
//
// # Scenarios
//
// A scenario has a name, overrides for the fields of new (with "nodes" as a number), and steps. The
// type step describes a step, and the type fault lists the faults. In a call, $K stands for a key
// that no other run uses.
package clients

// The protocol of the drivers
//
// A driver translates calls and has no logic of its own. It reads one JSON object per line from
// stdin, and prints one for each. It handles the next line only after the reply. The driver exits
// at the end of its input. "op" selects the call:
//
//	op       other fields                                  reply
//	new      nodes, timeout_ms, on_failure, token, ca      {}
//	take     REQUEST                                       DECISION
//	wait     REQUEST, deadline_ms, cancel_ms, queue        DECISION
//	pause    limit, key or keys, pause_ms                  {"paused_for_ms": 900}
//	remaining  limit, key or keys, remaining               {"lowered_by": 3}
//	charge   REQUEST                                       {}
//	refund   REQUEST                                       {}
//	reset    limit, key or keys                            {}
//	usage    limit, key or keys                            {"used": {"LIMIT": 3}}, for each limit of GET /v1/buckets
//	load     REQUEST, count, concurrency or per_second     {"allowed": 9, "denied": 1, "degraded": 0, "errors": 0}
//	reserve  REQUEST, ttl_ms, deadline_ms, queue           DECISION
//	report   cost or amounts                               {}
//	exit     how                                           {}
//	start    as reserve, and count, label, work_ms         {}
//	progress                                               {"served": ["LABEL"], "denied": 0, "errors": 0, "ended": 1}
//	vote     subject, vote, VOTER                          {"allowed": true, "reason": "", "changed": true, "rating": RATING}
//	ratings  subjects, rater                               {"ratings": [RATING]}
//	ranking  top, prefix, order, after                     {"ratings": [RATING], "next": "CURSOR"}
//
//	REQUEST   limit, key or keys (an object), and optionally cost, amounts (an object) and idempotency_key
//	VOTER     optionally rater, idempotency_key, client_address and keys
//	RATING    {"subject": "latte", "up": 2, "down": 1, "votes": 3, "score": 1, "vote": -1}
//	DECISION  {"allowed": false, "reason": "rate_limited", "degraded": false, "remaining": 0, "retry_after_ms": 900, "again": false, "spent": {}}
//
// A reply may have more fields. A field that is missing or null equals false, 0 and "".
//
// new replaces the client. nodes is a list of URLs, and on_failure is "open" or "closed". Without
// token, or with a timeout_ms of 0, the client uses its default. ca is the file of the only
// certificate authority to trust. The client logs to stderr.
//
// wait gives up after deadline_ms. If cancel_ms is given, the driver cancels the wait after that
// time. A driver whose client cannot cancel replies {"error": "canceled"} without making the call.
//
// load makes count takes, concurrency at a time, with one client. Each take adds to one counter: a
// degraded result only to "degraded". With queue (an object with limit, tenant and priority) and
// deadline_ms, it makes waits instead. With per_second, it starts take i at i/per_second seconds,
// however many are in progress; a blocking client uses up to 1,000 threads. The reply then also has
// slowest_ms, the duration of the slowest take.
//
// start begins count reservation scopes in the background, each of which works for work_ms. They
// are in the client's queue before the next line is handled. progress lists the labels of those
// that were allowed so far, in order, and counts the others and those that have ended.
//
// reserve enters a reservation scope. If the result is not allowed, the driver leaves the scope
// before it replies. Otherwise it replies from inside the scope and stays there, while renewals run
// in the background, to read report lines and then one exit line. report gives the total usage so
// far. exit leaves the scope as how says: "return", "throw" (an exception or panic) or "cancel"
// (cancellation, or else like "throw"). The driver catches what it threw, and replies after the
// scope has ended.
//
// A call that fails replies {"error": KIND, "message": "..."}:
//
//	invalid      the request was rejected, as for a wrong token or an unknown limit
//	unknown      a charge, reset or vote may or may not have been applied
//	unavailable  a charge, reset or usage call reached no node that could serve it, and nothing was applied
//	canceled     the wait was canceled
