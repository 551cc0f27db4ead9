# Served as JSON at /openapi.json. Aliases are expanded there.
openapi: 3.1.0
info:
  title: OpenClaw Edge
  version: "1"
  description: |-
    The HTTP API of a distributed rate limiter. Any node of a cluster serves every endpoint. Every GET endpoint also supports HEAD.
    The optional request header X-Actor names a person or service in the audit log.

    ## Unready nodes

    A node that is loading its data holds a request for up to 3 s, or a quarter of `X-RateLimit-Timeout`, and then returns 503 without applying it.
    A take or reservation of a strict limit is denied as `undecided` instead, and a check gets no response.
    With the request header `X-RateLimit-Require-Ready: 1`, any unready node at once returns 503 with `X-RateLimit-Not-Ready: 1`, and changes nothing.
    Neither applies to the endpoints that show or operate the node itself.

    ## Parameters

    Parameters shown in the query string can also be sent as a form or a JSON object on take, charge, credit, reserve, settle, renew and top-up.

    An unknown or repeated parameter, malformed JSON and an invalid value are rejected with 400. The exceptions are:

    - A check ignores unknown parameters, which may be its client's, and does not read the body.
    - A settlement or a renewal accepts `used`, and any amount that a limit counts or has counted, because the config may have changed since the reservation.
    - A read that has no parameters ignores the query.

    ## Hashes without a prefix

    For a key with `hash: true`, a value of 32 or 64 hex digits without `sha256:` may be a secret or a hash. The digits may be in either case, and
    pasted with `0x`, `sha256-` or the dash that `sha256sum` appends. The node looks for a customer with a bucket or a top-up in the current or previous
    window, or with a lockout, plan, block or override:

    | The node knows a customer | Top-up, plan, block or override | Erasure, or removal of a plan, block or override | Query or reset |
    | --- | --- | --- | --- |
    | only with this hash | the hash | the hash | the hash |
    | only with this secret | the secret | the secret | the secret |
    | with neither | the secret | the secret | the secret |
    | with both | 400 | 400 | the secret |

    If it knows neither, the response has `"read_as":"secret"`, and an import has a warning. Billing systems must write hashes with `sha256:`.

    In the path of a bucket, 32 lower-case digits are the hash, unless the node knows a customer only with this secret. An import that has the columns `used` and `topped_up`, as a usage export does,
    reads 32 unknown digits as a hash.
servers: [{url: /}]
tags:
  - {name: decisions, description: Consume and refund tokens.}
  - {name: reservations, description: "Reserve an estimate, then settle the actual usage."}
  - {name: waiting, description: Wait in a fair queue for a shared limit.}
  - {name: usage, description: Read state without consuming tokens.}
  - {name: customers, description: "Plans, blocks, overrides and top-ups."}
  - {name: ratings, description: The Rating API.}
  - {name: operations, description: Monitor and administer a node.}

components:
  securitySchemes:
    apiToken: {type: http, scheme: bearer, description: "The token named by api.token_env. If there is none, a node that listens on loopback needs no token from local callers."}
    readToken: {type: http, scheme: bearer, description: The token named by api.read_token_env.}
    operatorToken: {type: http, scheme: bearer, description: "The file operator.token in the data directory, or the token named by admin.token_env."}

  parameters:
    limit: {x-go-name: LimitName, name: limit, in: path, required: true, description: The name of a limit or a group., schema: {type: string}}
    key: {name: key, in: path, required: true, description: "The bucket key, 1 to 255 bytes. Encode a slash as %2F. Top-ups, resets and reads accept sha256:HASH for a hashed key.", schema: {type: string}}
    id: {name: id, in: path, required: true, description: The reservation ID., schema: {type: string}}
    subject: {name: subject, in: path, required: true, description: "What is rated, 1 to 255 bytes. Encode a slash as %2F.", schema: {type: string}}
    customer: {x-go-name: CustomerName, name: customer, in: path, required: true, description: "A key name and its value, such as org=acme. For a hashed key, the value may be sha256:HASH.", schema: {type: string}}
    cost: {name: cost, in: query, description: Tokens to consume from each limit that counts requests. The default is 1., schema: {type: integer, minimum: 0}}
    tokens: {name: tokens, in: query, description: Tokens to add., schema: {type: integer, minimum: 0}}
    used: {x-go-name: UsedTokens, name: used, in: query, description: "Tokens that were used. For a group, name each amount instead.", schema: {type: integer, minimum: 0}}
    confirm: {name: confirm, in: query, description: "With `majority`, the default, returns 503 unless a majority of the voters has the change. With `none`, this node is enough.", schema: {type: string}}
    replace: {name: replace, in: query, description: "Lets a temporary block or override replace one that lasts longer. Otherwise the longer block stays, and the override returns 409.", schema: {type: boolean}}
    idempotency_key:
      name: idempotency_key
      in: query
      description: Makes a retry with the same arguments count once, for ttl plus five minutes. Repeating a refunded take or an ended reservation returns 409. Charge and credit also read it from the header Idempotency-Key.
      schema: {type: string, minLength: 1, maxLength: 255}
    ttl: {name: ttl, in: query, description: "How long the reservation or the idempotency key lasts, from 1s to 1h. The default is 1m.", schema: {type: string}}
    capacity: {name: capacity, in: query, description: "The bucket's capacity, for a limit with sized_by: caller.", schema: {type: integer, minimum: 1}}
    refill_rate: {name: refill_rate, in: query, description: "The refill rate, such as 10, 600/m or 5/15m, for a limit with sized_by: caller.", schema: {type: string}}
    named:
      name: named
      in: query
      description: "Keys and amounts under the names that the config gives them, such as org=acme&tokens=900."
      style: form
      explode: true
      schema: {type: object, additionalProperties: {type: string}}
    window: {name: window, in: query, description: Which quota window to report., schema: {type: string, enum: [current, previous], default: current}}
    force: {name: force, in: query, description: Skip the safety check., schema: {type: boolean}}
    topUpID: {name: id, in: query, required: true, description: The ID that the top-up returned., schema: {type: string}}
    idempotencyKey: {name: Idempotency-Key, in: header, description: Requests with the same value are applied once., schema: {type: string}}
    amounts: {name: X-RateLimit-Amounts, in: header, description: "An amount that is not given consumes nothing, but requires one token to be left.", schema: {type: string, enum: [optional]}}
    request:
      name: X-RateLimit-Request
      in: header
      description: |-
        A form-encoded description of the HTTP request that is being limited, of at most 28000 bytes. Limits whose conditions do not select it are skipped.

        | Field | Value |
        | --- | --- |
        | `peer` | The IP address of the client's connection. |
        | `keys` | `auto` if the application has chosen no key. The node then reads the keys from the description. |
        | `client` | The client's IP address, if the application has resolved it behind its own proxies. The node then reads `X-Forwarded-For` only to see whether that address may be a proxy. |
        | `key_address` | The client's IPv6 address, if the key in the URL is its /64. Limits with a longer `ipv6_prefix` then count this address instead. The node never asks for it. |
        | `peer_replaced` | `1` if the server or the application has replaced `peer` with an address from a header. |
        | `method`, `host` | As in the request. |
        | `path` | As in the request line, not decoded, and without the query. |
        | `app_path`, `app_host` | The path and host that the application's framework sees, where they differ. `app_path` may be repeated. The node never asks for these. |
        | `header.NAME` | The value of a header. `NAME` is in lower case. |
        | `query.NAME`, `cookie.NAME` | The decoded value of a query parameter or cookie. |
        | `raw_query.NAME`, `raw_cookie.NAME` | The undecoded pairs that an application may read as it, such as `q[]=a&Q=b`, cut at 1024 bytes. Conditions then read these instead. Omit it if each pair is `NAME=` followed by letters, digits or `_.~-`. The node never asks for these. |
        | `preflight` | `1` skips the limits whose keys the request lacks. |
        | `refundable` | `1` if the take may be refunded. For a spending chain, the node then asks for the attribute `idempotency_key`. Send it empty, and give the take an idempotency key. |

        A described take may have `cost=0`. Limits that would take nothing are then skipped, unless the customer is blocked or locked out.

        Send an empty value for an attribute that the request lacks, and repeat the field for one that it repeats. Unknown fields are ignored.

        With `keys=auto`, a key in the URL is a default. The node uses it unless the limit or group has conditions, several key names, or a key with
        `query`, `cookie`, `claim`, `host` or `lowercase`. If that ignores a configured key, the response says so in `unused_key`. Without a key in the URL, a limit
        that has no `key` setting counts by address.

        Begin with only `peer` and `keys`. If the limits need more, the node consumes nothing, and returns 428 with the complete list in `X-RateLimit-Needs`.
        Retry with those fields, and keep the list for later takes of that limit or group. This way, the node never receives headers or cookies that no limit reads.

        ```text
        POST /v1/take/site/203.0.113.7
        X-RateLimit-Request: keys=auto&peer=203.0.113.7

        428 Precondition Required
        X-RateLimit-Needs: header.x-forwarded-for, header.x-user-id, method, path, peer

        POST /v1/take/site/203.0.113.7
        X-RateLimit-Request: keys=auto&peer=203.0.113.7&header.x-forwarded-for=&header.x-user-id=&method=POST&path=%2Flogin
        ```

        | Status | Meaning | What middleware does |
        | --- | --- | --- |
        | 204 | No limit applies. | Allow the request. |
        | 422 | A limit applies, but its key is missing, invalid, or repeated in a header or the query. | Respond with 400. Do not fail open. |
        | 428 | The description lacks attributes. | Add them and retry, at most twice. |
        | 431 | The description is too long. | Respond with 431. Do not fail open. |
      schema: {type: string, maxLength: 28000}
    timeout:
      name: X-RateLimit-Timeout
      in: header
      description: >-
        The milliseconds for which the client waits. If a strict limit needs longer, the node does nothing, and responds at once with 428 and that
        time in the same header. This applies to all calls on one limit or group except reads, and to settlements and renewals if any limit is strict.
      schema: {type: integer}

  responses:
    Error:
      description: The request was rejected, and nothing was consumed. A blocked customer gets 403, and a cost above the capacity 400, both with a reason.
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    Allowed:
      description: The request is allowed.
      headers: &headers
        RateLimit: {description: "Tokens left (a, r), and seconds until the same cost fits again or the quota resets (w, t).", schema: {type: string}}
        RateLimit-Policy: {description: "The capacity (q), and the seconds that it covers (w).", schema: {type: string}}
        X-RateLimit-Warning: {description: The limits that are past a warn_at threshold., schema: {type: string}}
        X-RateLimit-Warned-At: {description: The highest threshold that each of them has passed., schema: {type: string}}
        X-RateLimit-Ignored: {description: Idempotency keys that had no effect., schema: {type: string}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Take"}}}
    Denied:
      description: The request is denied, and nothing was consumed.
      headers: &deniedHeaders
        <<: *headers
        Retry-After: {description: Seconds to wait. Absent if waiting will not help., schema: {type: integer}}
        X-RateLimit-Reason: {description: Why the request was denied., schema: {$ref: "#/components/schemas/Reason"}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Take"}}}

  schemas:
    Reason: {type: string, enum: [rate_limited, blocked, exceeds_capacity, undecided]}
    State: {type: string, enum: [ready, joining, syncing, restoring, other_limits, no_majority, leaving]}
    Problem:
      description: An error, as defined by RFC 9457.
      type: object
      required: [type, title, status, detail]
      properties:
        type: &string {type: string}
        title: *string
        status: &integer {type: integer}
        detail: {type: string, description: What is wrong and what to do. The wording may change.}
        code:
          type: string
          description: >-
            Identifies the error to programs.
            These codes guarantee that the request changed nothing: not_applied; loading (the node is loading its data); no_route (the endpoint does
            not exist); unknown_name (of a parameter, key or amount); reservation_expired (too long ago to tell whether it was settled);
            invalid_token (the token is wrong or missing, or the node has none that the endpoint accepts); unknown_limit (no limit or group has
            that name).
            The code other adds nothing to the status: a 4xx error has consumed nothing, but after a 500 or 503 a write may have been applied.
            A later version may give such an error a more specific code. Treat unknown codes like other.
        reason: {$ref: "#/components/schemas/Reason"}
        state: {$ref: "#/components/schemas/State"}
        strict_unavailable: {type: string, description: "From /readyz: why the node denies all requests to strict limits."}
        finding: {$ref: "#/components/schemas/Finding"}
    Quota:
      description: The fields that only some limits have.
      type: object
      properties: &quota
        window: *string
        sliding: {type: boolean, description: "The window is a sliding window, so there is no resets_at."}
        resets_at: &time {type: string, format: date-time}
        unlimited: {type: boolean, description: Usage is counted and never denied.}
    Balance:
      description: The fields that describe any bucket.
      type: object
      properties: &bucket
        <<: *quota
        limit: *string
        key: *string
        capacity: {type: number, format: double, description: Excludes top-ups.}
        topped_up: {type: number, format: double, description: Tokens added to the capacity in this window.}
        refill_rate: {type: number, format: double, description: Tokens per second; 0 for a quota.}
    LimitResult:
      type: object
      required: [limit, key, cost, remaining, capacity, refill_rate]
      properties: &result
        <<: *bucket
        cost: *integer
        remaining: {type: integer, description: Whole tokens left.}
        spent: &spent {type: object, additionalProperties: *integer, description: "What each quota of a spending chain has paid, without zeros."}
    Take:
      description: A decision. For a group, the top-level fields describe the limit that is closest to empty.
      type: object
      required: [allowed, limit, key, cost, remaining, capacity, refill_rate, retry_after_ms, backup]
      properties: &take
        <<: *result
        allowed: &boolean {type: boolean}
        reason: {$ref: "#/components/schemas/Reason"}
        locked: {type: boolean, description: The key is locked out.}
        queue: {type: string, enum: [full, unavailable], description: A wait was denied before its time was up. Repeat it; after unavailable on another node.}
        again: &repeated {type: boolean, description: "The request had been carried out before. Absent without an idempotency key, or if it was ignored."}
        applied: &applied {type: boolean, description: "The usage is in the log of strict limits. Present for a charge of a strict limit, and for a take of one that is unlimited for the customer. If it is false and again is present, repeat the request."}
        retry_after_ms: {type: integer, format: int64, description: "Exactly 2147483647 if waiting does not help. A longer wait has a larger value."}
        backup: {type: boolean, description: The backup bucket served the request.}
        observe: {type: array, items: *string, description: "The statuses, such as 404 or 4xx, with which the response to this request counts. Report such a response to /v1/observe."}
        unused_key: {type: string, description: "For a described take that was counted by address: which limit has another key in the config."}
        warning: {type: array, items: *string, description: The limits that are past a warn_at threshold.}
        warned_at: {type: object, additionalProperties: &number {type: number, format: double}, description: The highest threshold that each of them has passed.}
        limits: {type: array, items: {$ref: "#/components/schemas/LimitResult"}, description: All limits of a group.}
    BatchRequest:
      type: object
      required: [takes]
      properties:
        atomic: {type: boolean, description: Allow all takes or none.}
        takes:
          type: array
          minItems: 1
          maxItems: 1000
          items:
            type: object
            required: [limit]
            additionalProperties: {type: [string, number], description: "An amount, capacity or refill_rate."}
            properties:
              limit: *string
              key: {type: [string, number]}
              keys: {type: object, additionalProperties: {type: [string, number]}, description: "Named keys, instead of key."}
              cost: *integer
    Batch:
      type: object
      required: [allowed, takes]
      properties:
        allowed: {type: boolean, description: Every take was allowed.}
        takes: {type: array, items: {$ref: "#/components/schemas/Take"}}
    ChargedLimit:
      type: object
      required: [limit, key, cost, used, remaining, debt]
      properties: &charged
        <<: *result
        used: *number
        debt: &debt {type: number, format: double, description: Usage above the capacity.}
    Responses:
      type: object
      properties:
        responses:
          type: array
          maxItems: 1000
          items: {type: object, required: [status, request], properties: {status: *integer, request: {type: string, description: "A description, as in X-RateLimit-Request."}}}
    Observed:
      type: object
      required: [counted]
      properties:
        counted: {type: integer, format: int64, description: How many times a bucket has counted a response.}
        limits:
          type: array
          description: For a batch, the limits that count by status, with the attributes that their descriptions need.
          items:
            type: object
            properties: {limit: *string, statuses: {type: array, items: *string}, key_attributes: {type: array, items: *string}, condition_attributes: {type: array, items: *string}, presence_attributes: {type: array, items: *string}, logged_attributes: {type: array, items: *string}}
    Charged:
      type: object
      required: [limit, key, cost, used, remaining, debt]
      properties:
        <<: *charged
        limits: {type: array, items: {$ref: "#/components/schemas/ChargedLimit"}}
        again: *repeated
        applied: *applied
    CreditedLimit:
      type: object
      required: [limit, key, tokens, remaining]
      properties: &credited
        <<: *bucket
        tokens: {type: integer, description: "Tokens given back, at most what was used."}
        spent: *spent
        remaining: *integer
    Credited:
      type: object
      required: [limit, key, tokens, remaining]
      properties:
        <<: *credited
        limits: {type: array, items: {$ref: "#/components/schemas/CreditedLimit"}}
        again: *repeated
    Reserved:
      type: object
      required: [id, expires_at, allowed, limit, key, cost, remaining]
      properties:
        <<: *take
        id: *string
        expires_at: *time
    SettledLimit:
      type: object
      required: [limit, key, reserved, used]
      properties: &settled {limit: *string, key: *string, reserved: *integer, used: *integer, spent: *spent}
    Settled:
      description: A single limit is described by the top-level fields, and a group by limits.
      type: object
      required: [id, applied, again]
      properties:
        <<: *settled
        id: *string
        applied: {type: boolean, description: The usage has replaced the estimate in the buckets.}
        again: {type: boolean, description: The reservation was already settled with these amounts.}
        limits: {type: array, items: {$ref: "#/components/schemas/SettledLimit"}}
    ToppedUp:
      type: object
      required: [limit, key, tokens, topped_up, remaining, capacity, again, idempotent, nodes]
      properties:
        <<: *credited
        tokens: {type: integer, description: Tokens added by this request.}
        id: {type: string, description: Use it to revoke the top-up.}
        again: {type: boolean, description: "This is a retry, and nothing changed."}
        idempotent: {type: boolean, description: "If false, a retry would add the tokens again."}
        revoked: *boolean
        debt_paid: {type: number, format: double, description: "The part of tokens that paid for earlier usage above the capacity. 0 for a retry."}
        read_as: &readAs {type: string, description: "`secret` if 32 or 64 hex digits for a hashed key matched no known customer, and were read as the secret. If they were a hash, repeat the request with sha256:HASH."}
        nodes: &nodes {type: integer, description: Nodes that confirmed the write.}
    TopUpEntry:
      type: object
      required: [id, tokens, at, revoked]
      properties:
        id: *string
        tokens: *integer
        at: {type: string, format: date-time, description: "When it was added, or last retried."}
        revoked: *boolean
        expired: {type: boolean, description: Its window has ended.}
    TopUps:
      type: object
      required: [limit, key, top_ups]
      properties:
        limit: *string
        key: *string
        top_ups: &topUps {type: array, items: {$ref: "#/components/schemas/TopUpEntry"}}
        next: {type: string, description: The value of after for the next page. Absent on the last one.}
        read_as: *readAs
    Chain:
      description: The balance of quotas that are spent in order.
      type: object
      required: [quotas, left]
      properties:
        quotas: {type: array, items: *string}
        left: {type: integer, description: The sum of their remaining tokens.}
        unlimited: *boolean
    Bucket:
      type: object
      required: [limit, key, tokens, used, reserved, capacity, debt, slots]
      properties:
        <<: *bucket
        tokens: {type: integer, description: Whole tokens left.}
        used: *number
        reserved: &reserved {type: number, format: double, description: The part of used that is not settled yet.}
        debt: *debt
        read_as: *readAs
        cleared: {type: integer, description: The usage that a reset with an idempotency key has removed.}
        restored_top_ups: {type: number, format: double, description: Spent tokens of top-ups that this reset has made available again.}
        then: &then {type: string, description: The quota that is spent after this one.}
        locked_for_ms: &lockedFor {type: integer, description: What is left of a lockout.}
        lockout_step: &lockoutStep {type: integer, description: "With a list of lockouts: the position of the key's last one, counted from 1. Absent if none is remembered."}
        next_lockout_ms: &nextLockout {type: integer, description: "With lockout_step: how long the next lockout would last."}
        capacity_from: &capacityFrom {type: string, enum: [default, plan, override, caller], description: "What sets the capacity, without top-ups."}
        override_until: &overrideUntil {type: string, format: date-time, description: When the override of the capacity or the refill rate ends. Absent if it is permanent.}
        blocked: *boolean
        next: &next {$ref: "#/components/schemas/Next"}
        slots:
          description: What each run of each node has contributed.
          type: array
          items: {type: object, properties: {node: *string, writer: *string, taken: *number, credited: *number}}
    Next:
      description: The answer that a request for one token would get from this limit and the quotas that follow it, on this node. Absent for the previous window and in an export.
      type: object
      required: [allowed]
      properties:
        allowed: *boolean
        reason: {type: string, description: "blocked, rate_limited or undecided."}
        retry_after_ms: {type: integer, format: int64, description: "Exactly 2147483647 if waiting does not help. A longer wait has a larger value."}
    Buckets:
      type: object
      required: [limits]
      properties:
        limits: {type: array, items: {$ref: "#/components/schemas/Bucket"}}
        again: *repeated
        skipped: {type: array, items: *string, description: Prepaid balances whose usage the reset of a group has kept.}
        nothing_found: {type: boolean, description: The reset found no usage or lockout to clear.}
    Used:
      type: object
      required: [limit, key, used, reserved, remaining, capacity]
      properties:
        <<: *bucket
        counts: &counts {type: string, description: The amount that the limit counts. Absent for requests.}
        plan: *string
        used: *number
        reserved: *reserved
        remaining: *integer
        starts_at: *time
        capacity_from: *capacityFrom
        override_until: *overrideUntil
        debt: *debt
        locked_for_ms: *lockedFor
        lockout_step: *lockoutStep
        next_lockout_ms: *nextLockout
        blocked: *boolean
        next: *next
        applies: {type: string, description: "never if the limit's conditions or exemptions exclude the customer, and sometimes if that depends on the request. Absent if it always applies, and in an export."}
        then: *then
    Size:
      type: object
      required: [limit, capacity, refill_rate]
      properties:
        limit: *string
        capacity: *number
        refill_rate: *number
        unlimited: {type: boolean, description: Usage is counted and never denied.}
        zero_capacity: {type: boolean, description: The override sets the capacity to 0.}
        until: {type: string, format: date-time, description: When the override ends. Absent for a permanent override.}
    Customer:
      type: object
      required: [customer, plan]
      properties:
        customer: *string
        plan: {type: string, description: Empty for the default limits.}
        missing: {type: boolean, description: "The config has no such plan, so the default limits apply."}
        blocked: {type: string, description: The reason for the block.}
        blocked_until: {type: string, format: date-time, description: When the block ends. Absent for a permanent block.}
        blocked_by: {type: string, description: "A blocked network that contains this address, as in ip=203.0.113.0/24. Lists omit it."}
        kept_block: {type: boolean, description: "After a write, true if the existing block has stayed, because it lasts longer than the requested one."}
        also_written: {type: array, items: *string, description: "After a write, the further entries that it has changed, because limits count the customer in several ways."}
        hashed: {type: boolean, description: The customer's value is the hash of a key. Only lists have this field.}
        read_as: *readAs
        changed: *time
        overrides: {type: array, items: {$ref: "#/components/schemas/Size"}, description: "A value of 0 is inherited from the plan, unless zero_capacity is set."}
        orphaned: {type: boolean, description: "The config no longer has the customer's key, plan or overridden limit, or its plan or override is for a network that is no longer one client."}
        nodes: *nodes
    CustomerChange:
      description: Omitted fields are unchanged.
      type: object
      properties:
        plan: {type: string, description: An empty string removes the plan.}
        blocked: {type: string, description: The reason for a block. An empty string lifts it.}
        blocked_for: {type: string, description: "Ends the block after a duration, such as 24h or 7d. Requires blocked."}
        blocked_until: {type: string, format: date-time, description: "Ends the block at this time. Requires blocked, and excludes blocked_for."}
        overrides:
          description: "By limit: a capacity (which may be 0 or unlimited), an object with capacity and refill_rate, or null to remove the override."
          type: object
          additionalProperties:
            type: [integer, string, object, "null"]
            properties:
              capacity: {type: [integer, string]}
              refill_rate: {type: [number, string]}
              for: {type: string, description: "Ends the override after a duration, such as 24h or 7d."}
              until: {type: string, format: date-time, description: Ends the override at this time. Excludes for.}
    Limit:
      description: An active limit. The configuration reference explains the settings.
      type: object
      required: [name, capacity, refill_rate, rate, on_partition, max_buckets, ttl_seconds, drift]
      properties:
        <<: *quota
        name: *string
        capacity: *number
        refill_rate: *number
        rate: {type: string, description: "The exact rate, in the syntax of the config."}
        starts: *integer
        time_zone: *string
        then: *then
        on_partition: *string
        key: *string
        shadow: *boolean
        strict: *boolean
        warn_at: {type: number, format: double, description: "The lowest warning threshold, as a fraction."}
        warn_at_all: {type: array, items: *number}
        warn_below: {type: integer, format: int64, description: A balance below this many tokens causes a webhook event.}
        counts: *counts
        in_flight: *boolean
        sized_by: *string
        exempt: &strings {type: array, items: *string}
        keys: {type: array, items: *string, description: The names of the key's parts. Absent for a global limit.}
        when: {type: array, items: *string, description: "Conditions in words, one of which must match."}
        unless: {type: array, items: *string, description: "Conditions in words, none of which may match."}
        count_when: {type: string, description: "In words, which requests the limit counts."}
        backup: {type: object, properties: {capacity: *number, refill_rate: *number}}
        max_buckets: *integer
        ttl_seconds: *number
        lockout_seconds: *number
        lockout_steps_seconds: {type: array, items: *number, description: "The durations of a key's lockouts, if there are several. lockout_seconds is the first."}
        drift: {type: boolean, description: This node's config file differs from the active limit.}
    Limits:
      type: object
      required: [version, limits]
      properties:
        version: *integer
        compatibility_level: {type: integer, description: Always 2.}
        limits: {type: array, items: {$ref: "#/components/schemas/Limit"}}
        groups: {type: object, additionalProperties: *strings}
        plans:
          type: array
          items: {type: object, properties: {name: *string, limits: {type: [array, "null"], items: {$ref: "#/components/schemas/Size"}}}}
    Rating:
      type: object
      required: [subject, up, down, votes, score, wilson_lower_bound]
      properties: &rating
        subject: *string
        up: *integer
        down: *integer
        votes: {type: integer, description: up + down}
        score: {type: integer, description: up - down}
        wilson_lower_bound: {type: number, format: double, description: Rankings are sorted by this value.}
    RatingWithVote:
      type: object
      required: [subject, up, down, votes, score, wilson_lower_bound]
      properties:
        <<: *rating
        vote: {type: integer, description: "With a rater: 1, -1, or 0 for no vote."}
    Voted:
      type: object
      required: [subject, up, down, vote, changed]
      properties:
        <<: *rating
        vote: *integer
        changed: *boolean
    Store:
      type: object
      properties:
        fallback_active: *boolean
        pending_segments: {type: integer, description: Segments that only the fallback store has.}
        last_snapshot: {type: [string, "null"], format: date-time}
        writes_to: {type: string, enum: [primary, fallback, local, none], description: The role of the store that snapshots go to.}
    Cluster:
      type: object
      required: [node, region, members, ready, state]
      properties:
        node: *string
        region: *string
        time_ms: {type: number, format: double, description: "The wall clock, as Unix time."}
        members:
          type: array
          items:
            type: object
            properties:
              node: *string
              region: *string
              state: {type: string, enum: [alive, unreachable]}
              lag_ms: *number
              rtt_ms: *number
              clock_skew_ms: *number
              version: {type: integer, description: The gossip protocol version; 0 if unknown.}
              voter: {type: boolean, description: "Whether the member counts for the majority. False for a new member, and for one that lost its vote while it was unreachable."}
              never_votes: {type: boolean, description: "True for a member with `gossip.vote: false`, and otherwise absent."}
              wanted_voters: {type: integer, description: "The member's `gossip.voters`; absent if it is not set or not known."}
              stopped: {type: boolean, description: "True for an unreachable member that has shut down cleanly without leaving, and otherwise absent."}
              disk: {type: string, enum: [slow, failing], description: "Present if the cluster has strict limits, and the member's syncs take a second or more, or its disk is full, broken or hung."}
              no_log: {type: boolean, description: "True for a voter that does not get the log of strict limits from their leader, and otherwise absent."}
              syncing: {type: boolean, description: "True while this node is sending all its data to the member, whose `lag_ms` is 0 meanwhile, and otherwise absent."}
              address: {type: string, description: The gossip address that the member advertises.}
        expected_members: *integer
        reachable_members: {type: integer, description: Includes this node.}
        wanted_voters: {type: integer, description: "This node's `gossip.voters`; absent if it is not set."}
        lease_ms: {type: integer, description: The failure-detection timeout.}
        policies:
          description: The refill clock of each on_partition policy. A speed of 1 is real time.
          type: object
          additionalProperties: {type: object, properties: {speed: *number, clock_ms: *number, own_ms: *number}}
        refill_paused: *boolean
        coordinator: {type: string, description: "The leader of strict limits, if there are any and this node reaches it."}
        strict_unavailable: &strictUnavailable {type: string, description: "Why this node denies all requests to strict limits, and what to do about it."}
        ready: *boolean
        state: {$ref: "#/components/schemas/State"}
        store: {$ref: "#/components/schemas/Store"}
        spare_voters: {type: integer, description: "How many more voters may fail. Negative without a majority, and absent on a node that never votes."}
        stores:
          type: array
          items:
            type: object
            properties:
              name: *string
              role: {type: string, enum: [primary, fallback, local]}
              healthy: {type: boolean, description: Whether the last write and the last other call succeeded.}
        findings:
          description: What is wrong, as this node sees it, the most severe first. The wording of problem and action may change.
          type: array
          items: &finding # inline, because a reference would rename the type in generated clients
            type: object
            properties: &findingFields
              id: {type: string, description: "The kind of finding, such as no_majority."}
              severity: {type: string, enum: [critical, warning, info]}
              problem: *string
              action: *string
              nodes: {type: array, items: *string}
              regions: {type: array, items: *string}
              alert: {type: string, description: The alert under which the runbook says more.}
              age_ms: {type: integer, description: How long it has lasted.}
    Finding: *finding
    ClusterStatus:
      type: object
      required: [node, verdict, summary, findings, missing]
      properties:
        node: *string
        verdict: {type: string, description: "ok, incomplete (a member is not ready or has not reported), warning or critical."}
        summary: *string
        findings:
          type: array
          items:
            type: object
            properties:
              <<: *findingFields
              reported_by: {type: array, items: *string}
        missing:
          type: array
          items:
            type: object
            properties:
              node: *string
              reason: {type: string, description: "no_response or stopped."}
        rotations:
          type: array
          description: The variables that hold two tokens.
          items:
            type: object
            properties:
              kind: {type: string, description: "api, read or operator."}
              variable: *string
              nodes: {type: array, items: *string}
              other_nodes: {type: array, items: *string, description: The members that record no use or have not reported.}
              observed_ms: {type: integer, description: Since the latest start of one of the nodes.}
              tokens:
                type: array
                description: The last use of each token, in the order of the variable. An empty object means that there was none.
                items: {type: object, properties: {idle_ms: *integer, node: *string}}
    TopKey:
      type: object
      properties:
        <<: *bucket
        tokens: *integer
        debt: *debt
        taken_per_second: {type: number, format: double, description: Across the cluster.}
    Bans:
      type: object
      required: [bans, total]
      properties:
        bans: {type: array, items: {$ref: "#/components/schemas/Ban"}}
        total: {type: integer, description: More than the number of rows if the list is cut.}
    Ban:
      type: object
      required: [limit, key, state]
      properties:
        limit: *string
        key: *string
        state: {type: string, enum: [banned, locked, shadow]}
        until: {type: string, format: date-time, description: "When the limit would tell a request to retry. Absent in shadow mode, and if waiting does not help."}
        lockout_pending: {type: boolean, description: The time includes a lockout that the key's next request would start.}
    Denials:
      type: object
      required: [denials, dropped, missing]
      properties:
        denials: {type: array, items: {$ref: "#/components/schemas/Denial"}}
        dropped: {type: integer, description: Denials whose rows were replaced for lack of room.}
        missing: {type: array, items: *string, description: Members whose denials are not included.}
        since: {type: string, format: date-time, description: "From this time on, at most an hour ago, the members that responded have a record of every denial."}
    Denial:
      type: object
      required: [limit, key, reason, shadow, locked, count, cost, first_at, last_at]
      properties:
        limit: *string
        key: *string
        reason: {type: string, enum: [rate_limited, blocked, exceeds_capacity, undecided, no_key]}
        shadow: {type: boolean, description: "The requests were allowed, because the limit is in shadow mode."}
        locked: {type: boolean, description: The key was locked out at the last denial.}
        count: *integer
        cost: {type: integer, description: That of the last denial.}
        first_at: {type: string, format: date-time}
        last_at: {type: string, format: date-time}
        request:
          type: object
          description: "A recent request, if the caller has described it."
          properties: {method: *string, host: *string, path: *string, ip: *string}
    Top:
      type: object
      required: [node, hot, dry, debts]
      properties:
        node: *string
        window_ms: {type: integer, description: How long takes were sampled.}
        live_keys: {type: integer, description: Buckets that are not full.}
        dry_keys: {type: integer, description: Empty buckets.}
        debt_keys: *integer
        hot: &topKeys {type: array, items: {$ref: "#/components/schemas/TopKey"}}
        dry: *topKeys
        debts: *topKeys
        locked: {type: integer, description: The number of keys that are locked out.}
        locked_keys: {type: array, items: {type: object, properties: {limit: *string, key: *string, locked_for_ms: *lockedFor}}}
    Stats:
      description: Counters start at 0 when the node starts.
      type: object
      required: [failover, members, limits]
      properties:
        failover: *boolean
        stores: &optionalStrings {type: [array, "null"], items: *string}
        snapshot_every: {type: number, format: double, description: Seconds; 0 without a store.}
        join: *optionalStrings
        file_error: {type: string, description: Why the config file was not reloaded.}
        jwt_problems: {type: array, items: *string, description: "Why JSON Web Tokens do not count on this node, or may stop counting."}
        members:
          type: array
          items: {type: object, properties: {node: *string, heard: *boolean, lost_ms: *number, misses: *optionalStrings}}
        limits:
          type: array
          items:
            type: object
            properties: {name: *string, refill: *number, allowed: *integer, backup: *integer, shadow: *integer, refused: *integer, live: *integer, dry: *integer, left: *integer, reserved: *integer,
              used: *number, locked: *integer, waiters: *integer, counted: *integer, denied: *integer, chain_live: *integer, chain_dry: *integer}

paths:
  /v1/take/{limit}/{key}:
    parameters: &byKey [{$ref: "#/components/parameters/limit"}, {$ref: "#/components/parameters/key"}]
    post:
      <<: &takeOp
        tags: [decisions]
        description: Needs a token only with api.require_token.
        security: &open [{}, {apiToken: []}, {operatorToken: []}]
        parameters: &takeParameters
          - &cost {$ref: "#/components/parameters/cost"}
          - &named {$ref: "#/components/parameters/named"}
          - &capacity {$ref: "#/components/parameters/capacity"}
          - &rate {$ref: "#/components/parameters/refill_rate"}
          - {$ref: "#/components/parameters/amounts"}
          - {$ref: "#/components/parameters/request"}
          - {$ref: "#/components/parameters/timeout"}
          - &once {$ref: "#/components/parameters/idempotency_key"}
          - &ttl {$ref: "#/components/parameters/ttl"}
        responses:
          "200": {$ref: "#/components/responses/Allowed"}
          "204": {description: "The described request is allowed, because no limit applies to it."}
          "422":
            description: The described request has no single key, or over four cookie values, for a limit that applies. Reject it with 400, and do not fail open.
            content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
          "428":
            description: The description lacks attributes, or the timeout is too short, and nothing was consumed. Correct that and retry.
            headers: {X-RateLimit-Needs: {description: "All attributes that the limits need, separated by commas.", schema: {type: string}}, X-RateLimit-Key-Needs: {description: Those that the keys read., schema: {type: string}}, X-RateLimit-Timeout: {description: The timeout to use., schema: *integer}}
            content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
          "429": &denied {$ref: "#/components/responses/Denied"}
          default: &error {$ref: "#/components/responses/Error"}
      operationId: take
      summary: Consume tokens
  /v1/take/{limit}:
    parameters: &byName [{$ref: "#/components/parameters/limit"}]
    post: {<<: *takeOp, operationId: takeNamed, summary: "Consume tokens, with named keys"}
  /v1/take:
    post:
      operationId: takeBatch
      summary: Consume tokens from several buckets
      tags: [decisions]
      security: *open
      requestBody: {required: true, content: {application/json: {schema: {$ref: "#/components/schemas/BatchRequest"}}}}
      responses:
        "200": {description: All takes are allowed., headers: *headers, content: &batch {application/json: {schema: {$ref: "#/components/schemas/Batch"}}}}
        "429": {description: At least one take is denied., headers: *deniedHeaders, content: *batch}
        default: *error
  /v1/check/{limit}:
    parameters: *byName
    get:
      <<: &checkOp
        summary: Decide a request that a proxy forwards
        description: |-
          The keys and the attributes for conditions come from the request's address and headers. A decision has no body.

          The API token may be in `X-RateLimit-Authorization` instead of `Authorization`. The sender of a check with that token is a trusted proxy.
          If `Authorization` has it, keys, conditions and JWTs read the client's own from `X-Client-Authorization`, which the proxy must overwrite.
        tags: [decisions]
        security: *open
        parameters: [*cost, *named, *capacity, *rate, {name: cost_header, in: query, description: A request header that holds the cost., schema: *string},
          {name: headers, in: query, description: "With the value denied, an allowed check has no rate limit headers.", schema: *string},
          {name: X-RateLimit-Timeout, in: header, description: "The milliseconds for which the proxy waits. A strict limit denies as undecided after half of them, or a second before their end if that is later.", schema: *integer}]
        responses:
          "200": {description: The request is allowed., headers: *headers}
          "429":
            description: The request is denied.
            headers: {<<: *deniedHeaders, X-RateLimit-Blocked: {description: "The value is true if the customer is blocked.", schema: *string}}
          default: *error
      operationId: check
    post: {<<: *checkOp, operationId: checkPost}
  /v1/charge/{limit}/{key}:
    parameters: *byKey
    post:
      <<: &chargeOp
        description: Never denied. Usage above the capacity becomes debt. Without an idempotency key, a repeated request counts again.
        tags: [decisions]
        security: &write [{apiToken: []}, {operatorToken: []}]
        parameters: [*cost, *named, *capacity, *rate, *once, *ttl]
        responses: {"200": {description: The usage is recorded., headers: *headers, content: {application/json: {schema: {$ref: "#/components/schemas/Charged"}}}}, default: *error}
      operationId: charge
      summary: Record usage that has already happened
  /v1/charge/{limit}:
    parameters: *byName
    post: {<<: *chargeOp, operationId: chargeNamed, summary: "Record usage, with named keys"}
  /v1/credit/{limit}/{key}:
    parameters: *byKey
    post:
      <<: &creditOp
        description: Lowers the usage by `tokens`, but not below zero. To undo a take, use a refund. To add prepaid credits, use a top-up.
        tags: [decisions]
        security: *write
        parameters: [&tokens {$ref: "#/components/parameters/tokens"}, *named, *capacity, *rate, *once, *ttl]
        responses: {"200": {description: The usage is forgiven., headers: *headers, content: {application/json: {schema: {$ref: "#/components/schemas/Credited"}}}}, default: *error}
      operationId: credit
      summary: Forgive usage
  /v1/credit/{limit}:
    parameters: *byName
    post: {<<: *creditOp, operationId: creditNamed, summary: "Forgive usage, with named keys"}
  /v1/refund/{limit}/{key}:
    parameters: *byKey
    post:
      <<: &refundOp
        description: >-
          Send the parameters and headers of a take that was allowed. With its idempotency key, the tokens return once, to the window of the take.
          Without one, each call gives its tokens back again, also to a limit in shadow mode that was
          empty, and a refund after the end of a quota's window applies to the new window, unless the header X-RateLimit-Age gives the milliseconds since the take.
          If the take's response had no "again", its key was ignored, so refund it without one. Do not refund a take whose response has "backup":true.
        tags: [decisions]
        security: *write
        parameters: *takeParameters
        responses:
          "200": {description: The take with this idempotency key is refunded., headers: *headers, content: &refunded {application/json: {schema: {$ref: "#/components/schemas/Credited"}}}}
          "202": {description: "The take is unknown, and is canceled if it appears.", headers: *headers, content: *refunded}
          "204": {description: The tokens are given back.}
          default: *error
      operationId: refund
      summary: Undo a take
  /v1/refund/{limit}:
    parameters: *byName
    post: {<<: *refundOp, operationId: refundNamed, summary: "Undo a take, with named keys"}
  /v1/observe/{limit}/{key}:
    parameters: *byKey
    post:
      <<: &observeOp
        description: |-
          Counts a response in the limits whose `count_when` has its status. Name the request as its take did, or else with the headers of its check.
          A limit that reads an attribute which the request lacks does not count it. Each call counts again, so do not retry one.

          Without a key or a parameter, the body is a batch. The node reads each response's keys from its description.
        tags: [decisions]
        security: *write
        parameters: [{name: status, in: query, description: The status of the response. Required without a body., schema: {type: integer, minimum: 100, maximum: 599}},
          *named, {$ref: "#/components/parameters/request"}]
        responses: {"200": {description: The responses are counted., content: {application/json: {schema: {$ref: "#/components/schemas/Observed"}}}}, default: *error}
      operationId: observe
      summary: Report the status of a response
  /v1/observe/{limit}:
    parameters: *byName
    post:
      <<: *observeOp
      operationId: observeNamed
      summary: Report a response with named keys, or a batch of responses
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/Responses"}}}}
  /v1/reset/{limit}/{key}:
    parameters: *byKey
    post:
      <<: &resetOp
        description: |-
          Top-ups, plans and blocks stay. The reset of a group leaves its limits with a global key alone.

          A prepaid balance is a lifetime quota in which the key has only top-ups, or has begun to spend them.
          Its reset by name returns 400, and so does that of a quota with the header Idempotency-Key but without the parameter.

          A reset clears the usage that the node knows of. Usage on other nodes within the last gossip round stays. Simultaneous resets on several nodes count once.

          With an idempotency key, the reset of a quota clears only its confirmed usage, and is remembered for eight days. Only such a reset waits for a majority, and reads `confirm`.
          Any other reset also clears the estimates of open reservations. They refund nothing when they are settled or expire, and only usage above the estimate is charged. A renewal reserves its rest anew.
          A reservation on a node that had not yet heard of a reset in the same second counts as made before it. Near `max_buckets`, a node may evict a bucket that a reset has emptied, and then forgets the reset.
        tags: [decisions]
        security: *write
        parameters: [*named, {name: only, in: query, description: End the lockout and keep the usage., schema: {type: string, enum: [lockout]}}, *once, *ttl, &confirm {$ref: "#/components/parameters/confirm"}]
        responses: {"200": {description: The buckets that were reset., content: {application/json: {schema: {$ref: "#/components/schemas/Buckets"}}}}, default: *error}
      operationId: reset
      summary: Clear a key's usage and lockout
  /v1/reset/{limit}:
    parameters: *byName
    post: {<<: *resetOp, operationId: resetNamed, summary: "Clear usage and lockout, with named keys"}
  /v1/reserve/{limit}/{key}:
    parameters: *byKey
    post:
      <<: &reserveOp
        tags: [reservations]
        security: *write
        parameters:
          - *cost
          - *ttl
          - *named
          - *once
          - name: X-RateLimit-Replay
            in: header
            description: Finds the reservation with this idempotency key. A node without a record of it counts nothing and returns 404, or 503 if a strict limit has no leader.
            schema: {type: string, enum: [only]}
        responses: &reserveResponses
          "200": {description: "The estimate is reserved. After a wait, the header X-RateLimit-Timeout marks a strict limit.", headers: *headers, content: {application/json: {schema: {$ref: "#/components/schemas/Reserved"}}}}
          "429": *denied
          default: *error
      operationId: reserve
      summary: Reserve an estimate
  /v1/reserve/{limit}:
    parameters: *byName
    post: {<<: *reserveOp, operationId: reserveNamed, summary: "Reserve an estimate, with named keys"}
  /v1/wait/take/{limit}/{key}:
    parameters: *byKey
    post:
      <<: &waitOp
        tags: [waiting]
        security: *write
        parameters:
          - *cost
          - *ttl
          - *named
          - *capacity
          - *rate
          - *once
          - &wait {name: X-RateLimit-Wait, in: header, required: true, description: "The longest wait, or the length of a pause, from 1ms to 10m.", schema: *string}
          - &queue {name: X-RateLimit-Queue, in: header, description: The limit whose bucket has the queue. Required for a group., schema: *string}
          - {name: X-RateLimit-Tenant, in: header, description: Up to 255 bytes. The tenants of one priority get equal shares., schema: *string}
          - {name: X-RateLimit-Priority, in: header, description: The default is normal., schema: {type: string, enum: [high, normal, low]}}
      responses: &waited {"200": {$ref: "#/components/responses/Allowed"}, "429": *denied, default: *error}
      operationId: waitTake
      summary: Wait for a turn, then consume tokens
  /v1/wait/take/{limit}:
    parameters: *byName
    post: {<<: *waitOp, responses: *waited, operationId: waitTakeNamed, summary: "Wait for a turn, then consume tokens, with named keys"}
  /v1/wait/reserve/{limit}/{key}:
    parameters: *byKey
    post: {<<: *waitOp, responses: *reserveResponses, operationId: waitReserve, summary: "Wait for a turn, then reserve an estimate"}
  /v1/wait/reserve/{limit}:
    parameters: *byName
    post: {<<: *waitOp, responses: *reserveResponses, operationId: waitReserveNamed, summary: "Wait for a turn, then reserve an estimate, with named keys"}
  /v1/wait/pause/{limit}/{key}:
    parameters: *byKey
    post:
      <<: &pauseOp
        tags: [waiting]
        security: *write
        parameters: [*named, *wait, *queue]
        responses:
          "200":
            description: The time left of the pause that ends last.
            content: {application/json: {schema: {type: object, required: [paused_for_ms], properties: {paused_for_ms: *integer}}}}
          default: *error
      operationId: pause
      summary: Hold all waiters of a queue
  /v1/wait/pause/{limit}:
    parameters: *byName
    post: {<<: *pauseOp, operationId: pauseNamed, summary: "Hold all waiters of a queue, with named keys"}
  /v1/wait/report/{limit}/{key}:
    parameters: *byKey
    post:
      <<: &reportOp
        tags: [waiting]
        security: *write
        parameters:
          - *named
          - *queue
          - {name: X-RateLimit-Remaining, in: header, required: true, description: The tokens that the provider has left. A negative number puts the bucket in debt., schema: *integer}
        responses:
          "200":
            description: The tokens that were removed from the bucket.
            content: {application/json: {schema: {type: object, required: [lowered_by], properties: {lowered_by: *integer}}}}
          default: *error
      operationId: reportRemaining
      summary: Lower a bucket to what its provider has left
  /v1/wait/report/{limit}:
    parameters: *byName
    post: {<<: *reportOp, operationId: reportRemainingNamed, summary: "Lower a bucket to what its provider has left, with named keys"}
  /v1/settle/{id}:
    post:
      operationId: settle
      summary: Replace an estimate with the actual usage
      description: |-
        Idempotent. Returns 409 if the reservation was settled with other amounts, and 410 if it has ended or no node has it.

        | Situation | Result |
        | --- | --- |
        | The reservation expires while all nodes are stopping, and they stay down for more than five minutes | The estimate may stay counted. |
        | The key was reset after the reservation | Nothing is refunded. Usage above the estimate is charged. |
        | A config change has set the key's usage aside | The same, until the change is reverted. A reservation that ends in between keeps its whole estimate, and one made in between refunds nothing after the revert. |
        | The settlement goes to another node | `applied` is false until the reserving node receives it. If that node is unreachable for 3 s, another node applies it. |
        | Both sides of a partition settle | The larger amount counts. |
        | A partition lasts until five minutes after `expires_at` | The other side never counts the settlement. |
        | The tokens came from a backup bucket | The settlement has no effect on them. |

        A node that does not know the reservation asks the other members for up to 1 s. If all confirm that they do not have it, the response is 410.
        Otherwise it is 202. If the reservation then never arrives, the settlement is logged and counted in `openclaw_data_dropped_total{kind="settlement"}`.
      tags: [reservations]
      security: *write
      parameters: [&id {$ref: "#/components/parameters/id"}, &used {$ref: "#/components/parameters/used"}, *named]
      responses:
        "200": {description: The reservation is settled., content: {application/json: {schema: {$ref: "#/components/schemas/Settled"}}}}
        "202":
          description: The node does not know the reservation yet, and forwards the settlement.
          content: {application/json: {schema: {type: object, required: [id, used, known], properties: {id: *string, used: *integer, known: *boolean}}}}
        default: *error
  /v1/renew/{id}:
    post:
      operationId: renew
      summary: Report usage so far and extend a reservation
      tags: [reservations]
      security: *write
      parameters: [*id, *used, *ttl, *named]
      responses:
        "200":
          description: The reservation continues under a new ID.
          content: {application/json: {schema: {type: object, required: [id, expires_at], properties: {id: *string, expires_at: *time}}}}
        default: *error
  /v1/topup/{limit}/{key}:
    parameters: *byKey
    post:
      <<: &topUpOp
        description: A lifetime quota returns 400 if it has an allowance by default, in any plan, or in the customer's override.
        tags: [customers]
        security: *write
        parameters: [*tokens, *named, &once {$ref: "#/components/parameters/idempotencyKey"}, *confirm]
        responses: &toppedUp {"200": {description: The change is stored., content: {application/json: {schema: {$ref: "#/components/schemas/ToppedUp"}}}}, default: *error}
      operationId: topUp
      summary: Add to a quota until its window ends
    delete:
      <<: &revokeOp {tags: [customers], security: *write, parameters: [{$ref: "#/components/parameters/topUpID"}, *named, *confirm], responses: *toppedUp}
      operationId: revokeTopUp
      summary: Revoke a top-up
    get:
      <<: &listTopUpsOp
        tags: [customers]
        security: &read [{readToken: []}, {apiToken: []}, {operatorToken: []}]
        parameters: [{name: after, in: query, description: List only IDs that sort after this one., schema: *string}, *named]
        responses: {"200": {description: "Up to 1000 top-ups, ordered by ID.", content: {application/json: {schema: {$ref: "#/components/schemas/TopUps"}}}}, default: *error}
      operationId: listTopUps
      summary: List top-ups
  /v1/topup/{limit}:
    parameters: *byName
    post: {<<: *topUpOp, operationId: topUpNamed, summary: "Add to a quota, with named keys"}
    delete: {<<: *revokeOp, operationId: revokeTopUpNamed, summary: "Revoke a top-up, with named keys"}
    get: {<<: *listTopUpsOp, operationId: listTopUpsNamed, summary: "List top-ups, with named keys"}
  /v1/buckets/{limit}/{key}:
    parameters: *byKey
    get:
      <<: &bucketOp
        tags: [usage]
        security: *read
        parameters: [*named, *capacity, *rate]
        responses:
          "200":
            description: The bucket of a limit, or the buckets of a group.
            headers: *headers
            content: {application/json: {schema: {oneOf: [{$ref: "#/components/schemas/Bucket"}, {$ref: "#/components/schemas/Buckets"}]}}}
          default: *error
      operationId: getBucket
      summary: Read a bucket
  /v1/buckets/{limit}:
    parameters: *byName
    get: {<<: *bucketOp, operationId: getBucketNamed, summary: "Read a bucket, with named keys"}
  /v1/usage:
    get:
      operationId: getUsage
      summary: Read a customer's usage of every limit whose keys are given
      tags: [usage]
      security: *read
      parameters: [*named, &window {$ref: "#/components/parameters/window"}]
      responses:
        "200":
          description: The customer's plan and usage.
          content:
            application/json:
              schema:
                type: object
                required: [customers, limits]
                properties:
                  customers: &customers {type: array, items: {$ref: "#/components/schemas/Customer"}}
                  limits: &usage {type: array, items: {$ref: "#/components/schemas/Used"}}
                  shared: {type: array, items: {$ref: "#/components/schemas/Used"}, description: "Limits with a global key, which all customers share."}
                  chains: {type: array, items: {$ref: "#/components/schemas/Chain"}}
                  latest_top_ups: {type: object, additionalProperties: *topUps, description: "By limit, up to ten top-ups of the current window, newest first."}
                  why: {type: string, description: A sentence for each block and limit that denies requests. Absent if they are allowed. Its wording may change.}
        default: *error
  /v1/limits:
    get:
      operationId: listLimits
      summary: List the active limits, groups and plans
      tags: [usage]
      security: *read
      responses: {"200": {description: The active config., content: {application/json: {schema: {$ref: "#/components/schemas/Limits"}}}}, default: *error}
  /v1/ratings/{subject}:
    parameters: [{$ref: "#/components/parameters/subject"}]
    post:
      operationId: vote
      summary: Vote on a subject
      tags: [ratings]
      security: *write
      parameters:
        - *once
        - {name: X-RateLimit-Vote-Time, in: header, schema: {type: integer, format: int64}, description: "When the vote was cast, in microseconds of Unix time, and at most a minute ahead. Of a rater's votes, the latest counts. Keep it for a retry."}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [vote]
              properties:
                vote: {type: integer, enum: [1, -1, 0], description: 0 withdraws the rater's vote.}
                rater: {type: string, description: Each rater has one vote per subject. Spellings that the voting limit counts as one key are one rater.}
                keys: {type: object, additionalProperties: {type: string}, description: "Keys of the voting limits, by their names in the config. Others are read from the request, or else the rater stands in."}
      responses:
        "200":
          description: The vote is counted, unless the rater has a later one. The field vote has the one that counts.
          headers:
            <<: *headers
            X-RateLimit-Vote-Time: {description: "Only if the rater has a later vote: the first time that would replace it.", schema: {type: integer, format: int64}}
          content: {application/json: {schema: {$ref: "#/components/schemas/Voted"}}}
        "429": *denied
        default: *error
    get:
      operationId: getRating
      summary: Read a rating
      tags: [ratings]
      security: *read
      responses: {"200": {description: The rating., content: {application/json: {schema: {$ref: "#/components/schemas/Rating"}}}}, default: *error}
    delete:
      operationId: removeRating
      summary: Remove a subject permanently
      tags: [ratings]
      security: &operator [{operatorToken: []}]
      responses: &removed
        "200": {description: The number of removed subjects., content: {application/json: {schema: {type: object, required: [removed], properties: {removed: *integer}}}}}
        default: *error
  /v1/rating-lookup:
    post:
      operationId: lookUpRatings
      summary: Read several ratings, and one rater's votes
      tags: [ratings]
      security: *read
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [subjects]
              properties:
                subjects: {type: array, maxItems: 100, items: *string}
                rater: {type: string, description: Requires the token that voting requires.}
      responses:
        "200":
          description: The ratings, in the order of the request.
          content: {application/json: {schema: {type: object, required: [ratings], properties: {ratings: {type: array, items: {$ref: "#/components/schemas/RatingWithVote"}}}}}}
        default: *error
  /v1/ranking:
    get:
      operationId: getRanking
      summary: Read a page of a ranking
      tags: [ratings]
      security: *read
      parameters:
        - {name: top, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 10}}
        - {name: prefix, in: query, schema: *string}
        - {name: order, in: query, schema: {type: string, enum: [best, worst, disliked], default: best}}
        - {name: after, in: query, schema: *string, description: The value of next from the previous page of the same order and prefix.}
      responses:
        "200":
          description: The page. The last one has no next.
          content: {application/json: {schema: {type: object, required: [ratings], properties: {ratings: {type: array, items: {$ref: "#/components/schemas/Rating"}}, next: *string}}}}
        default: *error
  /v1/ratings:
    get:
      operationId: rankRatings
      summary: List the best-rated subjects
      tags: [ratings]
      security: *read
      parameters:
        - {name: top, in: query, schema: {type: integer, minimum: 1, maximum: 1000, default: 10}}
        - {name: prefix, in: query, schema: *string}
      responses:
        "200":
          description: The ranking.
          content: {application/json: {schema: {type: object, required: [ratings], properties: {ratings: {type: array, items: {$ref: "#/components/schemas/Rating"}}}}}}
        default: *error
    delete:
      operationId: removeRatings
      summary: Remove all subjects with a prefix permanently
      tags: [ratings]
      security: *operator
      parameters: [{name: prefix, in: query, required: true, schema: *string}]
      responses: *removed
  /-/votes/{rater}:
    parameters: [{name: rater, in: path, required: true, schema: *string}]
    get:
      operationId: listVotes
      summary: List the votes of a rater that this node has received
      tags: [ratings]
      security: *operator
      parameters: [{name: after, in: query, schema: *string, description: The value of next on the previous page.}]
      responses:
        "200":
          description: Up to 10,000 votes, sorted by subject. The last page has no next.
          content:
            application/json:
              schema:
                type: object
                required: [votes, covers]
                properties:
                  votes: {type: array, items: {type: object, required: [subject, vote], properties: {subject: *string, vote: *integer}}}
                  next: *string
                  covers: *string
        default: *error
    delete:
      operationId: withdrawVotes
      summary: Withdraw the votes of a rater that this node has received
      tags: [ratings]
      security: *operator
      responses:
        "200":
          description: The number of votes that this request has withdrawn. Unless there is a warning, a snapshot has them.
          content: {application/json: {schema: {type: object, required: [withdrawn, covers], properties: {withdrawn: *integer, covers: *string, warnings: *strings}}}}
        default: *error
  /-/ratings:
    get:
      operationId: exportRatings
      summary: Export the totals of all subjects as CSV
      tags: [ratings]
      security: *operator
      parameters:
        - &partial {name: partial, in: query, schema: *boolean, description: "The node first catches up with the other members, and returns 503 if it may still lack data. With partial, it returns what it has. The response header X-RateLimit-Partial has the reason."}
      responses: {"200": {description: "The columns subject, up and down, sorted by subject.", content: {text/csv: {}}}, default: *error}
    post:
      operationId: importRatings
      summary: Import votes or totals from CSV
      description: >-
        All rows are applied or none. `openclaw-edge ratings --help` describes the file. Totals that conflict with the cluster's votes return 409,
        a removed subject 410, and a lack of room 507. A node runs one import, export, backup or restore at a time, and returns 409 for a second one.
      tags: [ratings]
      security: *operator
      parameters:
        - {name: dry_run, in: query, schema: *boolean, description: "Check the file, and change nothing."}
        - {name: add, in: query, schema: *boolean, description: Accept totals for subjects that have other votes.}
        - {name: accept_raters, in: query, schema: *boolean, description: "Accept raters that look damaged, such as 17.0 or NULL."}
        - {name: last_wins, in: query, schema: *boolean, description: "Accept changed votes. A rater's last row on a subject wins, and the others count as unchanged."}
      requestBody: {required: true, content: {text/csv: {schema: *string}}}
      responses:
        "200":
          description: Each row is changed, unchanged, or superseded by a vote or withdrawal in the cluster. With stored, a snapshot has the result.
          content:
            application/json:
              schema:
                type: object
                required: [rows, subjects, changed, unchanged, superseded, dry_run, stored]
                properties: {rows: *integer, subjects: *integer, changed: *integer, unchanged: *integer, superseded: *integer, dry_run: *boolean, stored: *boolean, ignored_columns: *strings, warnings: *strings}
        default: *error
  /-/plans/{customer}:
    parameters: &customer [{$ref: "#/components/parameters/customer"}]
    get:
      operationId: getCustomer
      summary: Read a customer's plan, block and overrides
      tags: [customers]
      security: *operator
      responses: &customerResponse {"200": {description: The customer., content: {application/json: {schema: {$ref: "#/components/schemas/Customer"}}}}, default: *error}
    put:
      operationId: setCustomer
      parameters: [*confirm, &replace {$ref: "#/components/parameters/replace"}]
      summary: Change a customer's plan, block or overrides
      tags: [customers]
      security: *operator
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/CustomerChange"}}}}
      responses: *customerResponse
    delete: {operationId: clearCustomer, parameters: [*confirm], summary: "Remove a customer's plan, block and overrides", tags: [customers], security: *operator, responses: *customerResponse}
  /-/plans:
    get:
      operationId: listCustomers
      summary: List customers with a plan, block or override
      description: Request all pages from the same node. A cursor returns 409 on another node, after a restart, or once the node has issued 1,024 newer ones.
      tags: [customers]
      security: *operator
      parameters:
        - &from {name: from, in: query, description: The value of next on the previous page., schema: *string}
        - {name: orphaned, in: query, description: List only entries that the config no longer covers., schema: *boolean}
        - *partial
      responses:
        "200": {description: "Up to 10,000 customers.", content: {application/json: {schema: {type: object, required: [customers], properties: {customers: *customers, next: *integer}}}}}
        default: *error
    post:
      operationId: importCustomers
      parameters: [*confirm, *replace]
      summary: Import plans, blocks and overrides from CSV
      description: |-
        All rows are applied or none. `openclaw-edge plan import --help` describes the file.

        A file can have up to 2 million rows and 256 MiB; a larger body returns 413, and a lack of memory 507. A row can have up to 256 KiB, and a file up to 8 million overrides. The node parses the file
        as it arrives, and stops at a wrong format or an oversized row. A node runs one import, backup or restore at a time, and returns 409 for
        a second one. An import times out if the upload stalls for 30 seconds, or if applying it takes 15 minutes.
      tags: [customers]
      security: *operator
      requestBody: {required: true, content: {text/csv: {schema: *string}}}
      responses:
        "200":
          description: All rows are stored.
          content: {application/json: {schema: {type: object, required: [customers, nodes], properties: {customers: *integer, ignored_columns: *strings, warnings: *strings, nodes: *nodes}}}}
        default: *error
  /-/erase/{customer}:
    parameters: *customer
    post:
      operationId: eraseCustomer
      parameters: [*confirm]
      summary: Erase the data of a customer, except for votes
      tags: [customers]
      security: *operator
      responses:
        "200":
          description: The customer is erased.
          content: {application/json: {schema: {type: object, required: [customer, unblocked, nodes], properties: {customer: *string, unblocked: *boolean, nodes: *nodes, read_as: *readAs}}}}
        default: *error
  /-/usage:
    get:
      operationId: exportUsage
      summary: List all customers' usage of a limit
      description: |-
        Each page has up to 10,000 rows in `usage`, and the last page also lists customers who have only a top-up. While a response
        has a `next` field, repeat the request to the same node with `&from=NEXT`, even if the page was empty. A cursor returns 409 on another node, after a restart,
        or after the window has ended. With `strict_unavailable`, the node reaches no leader; a first page then needs `partial`.
        The command line asks for the same page as a stream in Go's gob encoding, with `Accept: application/x-gob`. Other clients should use JSON: a node may ignore that header.
      tags: [customers]
      security: *operator
      parameters: [{name: limit, in: query, required: true, schema: *string}, *window, *from, *partial]
      responses:
        "200": {description: One page., content: {application/json: {schema: {type: object, required: [keys, usage], properties: {keys: *strings, usage: *usage, next: *string, strict_unavailable: *string}}}}}
        default: *error
  /-/backup:
    get:
      operationId: backup
      summary: Download a backup
      tags: [operations]
      security: *operator
      description: A majority of the voters is enough.
      parameters: [*partial]
      responses: {"200": {description: "The backup file. If it may lack data, the header X-RateLimit-Partial has the reason.", content: {application/octet-stream: {}}}, default: *error}
  /-/restore:
    post:
      operationId: restore
      summary: Merge a backup into the cluster
      description: >-
        The quota usage of another cluster is added, once. A file of more than 4 GiB returns 413, one that does not fit into memory 507, and a node that is still loading its own data returns 503.
        A node runs one import, backup or restore at a time, and returns 409 for a second one. A transfer may take any time, with no stall longer than 30 s. Applying a file may take 15 minutes.
      tags: [operations]
      security: *operator
      parameters: [{name: merge, in: query, description: "Allow a cluster that has usage or customers, which otherwise returns 409.", schema: {type: boolean}}, *confirm]
      requestBody: {required: true, content: {application/octet-stream: {}}}
      responses:
        "200":
          description: >-
            The backup is merged. cluster, node and time say where and when it was made.
            Some of its data is not in effect if dropped is above 0, or if unknown_limits names limits, plans or keys that the config lacks or defines differently.
          content:
            application/json:
              schema:
                type: object
                required: [cluster, node, time, buckets, stored, dropped]
                properties: {cluster: *string, node: *string, time: *time, buckets: *integer, stored: *boolean, dropped: *integer, unknown_limits: *strings, lacks: {type: string, description: What the node that made the backup lacked.}}
        default: *error
  /-/reload:
    post:
      operationId: reload
      summary: Reload the config file
      description: Returns 422 if the file is invalid, or would destroy customer data that it does not discard. With force, the file applies even if its version is not newer.
      tags: [operations]
      security: *operator
      parameters: [&force {$ref: "#/components/parameters/force"}]
      responses:
        "200":
          description: The file is applied. restart says that the settings in restart_for need a restart, and tls_rejected that the previous certificate stays active.
          content: {application/json: {schema: {type: object, required: [reloaded, version], properties: {reloaded: *boolean, version: *integer, restart: *boolean, restart_for: *strings, tls_rejected: *boolean, warnings: *strings, strict_unavailable: {type: string, description: The nodes for which the cluster's first strict limit waits.}}}}}
        default: *error
  /-/preview:
    post:
      operationId: preview
      summary: Show what a reload of some limits would do
      description: Changes nothing. The command `openclaw-edge check FILE --against URL` encodes the limits, and sends this request.
      tags: [operations]
      security: *operator
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [limits]
              properties:
                limits: {type: string, format: byte, description: "The limits and the version of a config file, in the encoding that nodes exchange."}
                discard: *strings
                file: {type: string, description: The file's name in messages.}
      responses:
        "200":
          description: The effect on each limit of the cluster and of the file. All figures count keys.
          content:
            application/json:
              schema:
                type: object
                required: [node, version, limits]
                properties:
                  node: {type: string}
                  version: {type: integer, description: The version of the active limits.}
                  active: {type: string, format: byte, description: "The active limits, encoded as in the request."}
                  rejection: {type: string, description: Why the node would reject the file.}
                  incomplete: {type: string, description: Why the figures may be too low.}
                  limits:
                    type: array
                    items:
                      type: object
                      required: [name, usage, previous_usage, credits, plans, blocks, overrides, denied]
                      properties:
                        name: {type: string}
                        changes: *strings
                        usage: &kept {type: object, required: [keep, lose], properties: {keep: *integer, lose: *integer}}
                        previous_usage: *kept
                        credits: *kept
                        plans: *kept
                        blocks: *kept
                        overrides: *kept
                        denied: {type: integer, description: "Keys with usage that can take a token now, and cannot after the edit."}
        default: *error
  /-/refill:
    post:
      operationId: pauseRefill
      summary: Pause or resume refill on this node, to test alerts
      tags: [operations]
      security: *operator
      parameters: [{name: paused, in: query, required: true, schema: *boolean}]
      responses: {"200": {description: The new state., content: {application/json: {schema: {type: object, required: [refill_paused], properties: {refill_paused: *boolean}}}}}, default: *error}
  /-/failover:
    post:
      operationId: failover
      summary: Turn the backup buckets on or off
      description: Pass on, or send an Alertmanager webhook of version 4. A firing alert turns the backup buckets on.
      tags: [operations]
      security: *operator
      parameters: [{name: "on", in: query, schema: *boolean}]
      requestBody: {content: {application/json: {schema: {type: object}}}}
      responses: {"200": {description: The new state., content: {application/json: {schema: {type: object, required: [failover], properties: {failover: *boolean, no_backup: {type: boolean, description: "True if the backup buckets are on but have no effect, because no limit has a backup."}}}}}}, default: *error}
  /-/snapshot:
    post:
      operationId: snapshot
      summary: Save a snapshot now
      tags: [operations]
      security: *operator
      parameters:
        - {name: X-RateLimit-Timeout, in: header, description: "The milliseconds that the snapshot may take, if more than 20,000.", schema: *integer}
        - {name: accept_loss, in: query, description: "Give up the data of this node's damaged or missing files, and the usage for which lifetime quotas had no room, so that exports succeed.", schema: *boolean}
      responses:
        "200":
          description: Everything before this request is stored.
          content: {application/json: {schema: {type: object, required: [stored, store], properties: {stored: *boolean, store: {$ref: "#/components/schemas/Store"}}}}}
        default: *error
  /-/forget/{node}:
    post:
      operationId: forget
      summary: Remove a dead node from the cluster
      tags: [operations]
      security: *operator
      parameters: [{name: node, in: path, required: true, schema: *string}, *force]
      responses: {"200": {description: The node is removed., content: {application/json: {schema: {type: object, required: [forgotten], properties: {forgotten: *string, warning: {type: string, description: Present if the removal may have lost strict usage or top-ups.}}}}}}, default: *error}
  /v1/cluster:
    get:
      operationId: getCluster
      summary: Read this node's view of the cluster
      tags: [operations]
      security: *read
      responses: {"200": {description: The cluster., content: {application/json: {schema: {$ref: "#/components/schemas/Cluster"}}}}, default: *error}
  /v1/status:
    get:
      operationId: getStatus
      summary: Read the findings of all members
      description: Waits up to 2 s for other members, and reuses their responses for 2 s.
      tags: [operations]
      security: *read
      responses: {"200": {description: The report., content: {application/json: {schema: {$ref: "#/components/schemas/ClusterStatus"}}}}, default: *error}
  /v1/top:
    get:
      operationId: getTop
      summary: List the busiest, empty and indebted buckets
      description: Samples takes for one second.
      tags: [operations]
      security: *operator
      parameters: [{name: "n", in: query, description: Rows per list., schema: {type: integer, minimum: 1, default: 20}}]
      responses: {"200": {description: The lists., content: {application/json: {schema: {$ref: "#/components/schemas/Top"}}}}, default: *error}
  /v1/denials:
    get:
      operationId: getDenials
      summary: List the keys that are denied
      description: Adds up the denials of all members, most denied first. A row ends after an hour without a denial.
      tags: [operations]
      security: *operator
      parameters: &rowFilters
        - {name: limit, in: query, description: A limit or a group., schema: *string}
        - {name: key, in: query, description: "A key, one of its parts, or a customer such as org=acme.", schema: *string}
        - {name: "n", in: query, description: Rows., schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
      responses: {"200": {description: The denials., content: {application/json: {schema: {$ref: "#/components/schemas/Denials"}}}}, default: *error}
  /v1/bans:
    get:
      operationId: getBans
      summary: List the keys that are banned or locked out
      description: The longest come first, and those in shadow mode last.
      tags: [operations]
      security: *operator
      parameters: *rowFilters
      responses: {"200": {description: The bans and lockouts., content: {application/json: {schema: {$ref: "#/components/schemas/Bans"}}}}, default: *error}
  /v1/stats:
    get:
      operationId: getStats
      summary: Read decision counts and connectivity
      tags: [operations]
      security: *operator
      responses: {"200": {description: The statistics., content: {application/json: {schema: {$ref: "#/components/schemas/Stats"}}}}, default: *error}
  /healthz:
    get:
      operationId: liveness
      summary: Check that the process is alive
      tags: [operations]
      security: []
      responses: &status {"200": {description: OK., content: {application/json: {schema: {type: object, required: [status], properties: {status: *string}}}}}, default: *error}
  /readyz:
    get:
      operationId: readiness
      summary: Check that the node is ready for traffic
      description: Otherwise returns 503 with the node's state. `finding` has the reason, or that of `strict_unavailable`, in fields.
      tags: [operations]
      security: []
      responses:
        "200": {description: OK., content: {application/json: {schema: {type: object, required: [status], properties: {status: *string, strict_unavailable: *strictUnavailable, finding: {$ref: "#/components/schemas/Finding"}}}}}}
        default: *error
  /healthcheck:
    get:
      operationId: envoyReadiness
      summary: Check readiness as envoyproxy/ratelimit reports it
      tags: [operations]
      security: []
      responses:
        "200": {description: The node is ready. The body is OK., content: {text/plain: {}}}
        "500": {description: The node is not ready., content: {text/plain: {}}}
        default: *error
  /json:
    post:
      operationId: envoyShouldRateLimit
      summary: Decide a request of Envoy's rate limit protocol
      description: The bodies are RateLimitRequest and RateLimitResponse of envoy.service.ratelimit.v3, in protobuf JSON. Negative hits and charges need the API token.
      tags: [decisions]
      security: *open
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: true}, example: {domain: edge, descriptors: [{entries: [{key: user, value: alice}]}]}}}
      responses:
        "200": {description: The request is allowed., content: &envoy {application/json: {schema: {type: object, additionalProperties: true}}}}
        "429": {description: At least one descriptor is over its limit., content: *envoy}
        default: *error
  /openapi.json:
    get:
      operationId: getOpenAPI
      summary: Read this document
      tags: [operations]
      security: []
      responses: {"200": {description: The document., content: {application/json: {schema: {type: object}}}}, default: *error}
  /:
    get:
      operationId: getStatusPage
      summary: Open the status page
      tags: [operations]
      security: []
      responses: {"200": {description: The page., content: {text/html: {}}}, default: *error}
  /page/customer:
    get:
      operationId: getCustomerPageData
      summary: Read the data of the customer page
      description: Only for the page, because any release may change it. Programs should use /v1/usage.
      tags: [operations]
      security: *read
      parameters:
        - {name: key, in: query, required: true, description: "KEY=VALUE, once for each key.", schema: {type: array, items: *string}}
        - {name: typed, in: query, description: A person has entered the keys., schema: *boolean}
        - {name: all_top_ups, in: query, description: List more than the latest top-ups., schema: *boolean}
      responses: {"200": {description: The data., content: {application/json: {schema: {type: object}}}}, default: *error}
  /page/{file}:
    get:
      operationId: getStatusPageAsset
      summary: Read a script or style sheet of the status page
      tags: [operations]
      security: []
      parameters: [{name: file, in: path, required: true, schema: *string}]
      responses: {"200": {description: The file., content: {"*/*": {}}}, default: *error}
