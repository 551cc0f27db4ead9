-- Defines the HAProxy action "http-request lua.openclaw URL", which checks the request
-- against an OpenClaw Edge node. Requires the HTTP client of HAProxy 2.5 or later.
-- The variable txn.openclaw_cost is the cost of the request, unless the URL has a query.
-- The action stores the response status in txn.openclaw_status and the response headers in
-- the variables listed below. If no node responds, it sets none. haproxy.cfg acts on them.

local wait = 5000 -- milliseconds. Keep it above the timeouts of "listen openclaw" in haproxy.cfg, which end the wait

-- The node receives all request headers, for keys and conditions, except these. They describe
-- the client's connection and body, which the check does not share.
local omitted = {
	"connection", "content-length", "expect", "host", "keep-alive", "te", "trailer", "transfer-encoding",
}

-- Maps each response header to the suffix of its txn.openclaw_ variable.
local fields = {
	["ratelimit"] = "ratelimit",
	["ratelimit-policy"] = "policy",
	["x-ratelimit-warning"] = "warning",
	["x-ratelimit-warned-at"] = "warned_at",
	["x-ratelimit-blocked"] = "blocked",
	["x-ratelimit-reason"] = "reason",
	["retry-after"] = "retry",
	["x-ratelimit-limit"] = "capacity",
	["x-ratelimit-remaining"] = "remaining",
	["x-ratelimit-reset"] = "reset",
}

core.register_action("openclaw", { "http-req" }, function(txn, url)
	txn:set_var("txn.openclaw_status", 500) -- an error in this script must not fail open

	-- Without these defaults, the HTTP client would send values of its own.
	local headers = { ["accept"] = { "" }, ["user-agent"] = { "" } }
	for name, values in pairs(txn.http:req_get_headers()) do
		headers[name] = {}
		for i = 0, #values do -- HAProxy indexes header values from 0
			table.insert(headers[name], values[i])
		end
	end
	for _, name in ipairs(omitted) do
		headers[name] = nil
	end
	-- Send the source address, which haproxy.cfg sets to the client's if the request comes
	-- from a load balancer. HAProxy must be in the node's trusted_proxies,
	-- which includes 127.0.0.1 by default.
	headers["x-forwarded-for"] = { txn.f:src() }
	headers["x-forwarded-uri"] = { txn.f:pathq() }
	headers["x-forwarded-method"] = { txn.f:method() }
	-- The API token displaces the client's Authorization, so the node reads a JWT from the copy.
	local token = txn:get_var("txn.openclaw_token")
	if token then
		headers["x-client-authorization"] = headers["authorization"]
		headers["authorization"] = { "Bearer " .. token }
	end

	local cost = txn:get_var("txn.openclaw_cost")
	if cost and not url:find("?", 1, true) then
		url = url .. "?cost=" .. cost
	end

	local answer = core.httpclient():get { url = url, headers = headers, timeout = wait }
	if not answer or not answer.headers or answer.status < 200 or answer.status > 501 then
		txn:unset_var("txn.openclaw_status") -- 502 to 504: no node is reachable
		return
	end
	if answer.status == 400 and not answer.headers["content-type"] then
		txn:Warning("The rate limiter expects TLS, but the proxy sent plain HTTP.")
		return -- with the status 500
	end
	txn:set_var("txn.openclaw_status", answer.status)
	for name, var in pairs(fields) do
		if answer.headers[name] then
			txn:set_var("txn.openclaw_" .. var, answer.headers[name][0])
		end
	end
end, 1)
