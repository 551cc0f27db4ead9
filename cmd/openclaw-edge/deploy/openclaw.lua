-- Defines the HAProxy action "http-request lua.openclaw URL", which checks the request
-- against an OpenClaw Edge node. Requires the HTTP client of HAProxy 2.5 or later.
-- The action stores the response status in txn.openclaw_status and the response headers in
-- the variables listed below. If no node responds, it sets none. haproxy.cfg acts on them.

local wait = 500 -- timeout in milliseconds

-- The request headers that your limits are keyed by, in lower case. No other client
-- headers are sent to the node.
local keys = { "x-user-id", "authorization" }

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
	-- Send the source address of the connection. Behind another proxy, set it to the client
	-- address with http-request set-src. HAProxy must be in the node's trusted_proxies,
	-- which includes 127.0.0.1 by default.
	local headers = {
		["x-forwarded-for"] = { txn.f:src() },
		["x-forwarded-uri"] = { txn.f:pathq() },
		["x-forwarded-method"] = { txn.f:method() },
	}
	local received = txn.http:req_get_headers()
	for _, name in ipairs(keys) do
		if received[name] then
			headers[name] = {}
			for i = 0, #received[name] do -- HAProxy indexes header values from 0
				table.insert(headers[name], received[name][i])
			end
		end
	end

	local answer = core.httpclient():get { url = url, headers = headers, timeout = wait }
	if not answer or not answer.headers or answer.status < 200 or answer.status > 501 then
		return -- 502 to 504: no node is reachable
	end
	txn:set_var("txn.openclaw_status", answer.status)
	for name, var in pairs(fields) do
		if answer.headers[name] then
			txn:set_var("txn.openclaw_" .. var, answer.headers[name][0])
		end
	end
end, 1)
