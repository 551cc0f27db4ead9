-- http-request lua.openclaw URL: asks a node of OpenClaw Edge about this request, by the HTTP client
-- that HAProxy has built in since 2.5. The answer stands in txn.openclaw_status, and in the variables of
-- its fields below; when there is none, nothing does. haproxy.cfg says what follows from it.

local wait = 500 -- milliseconds; a node answers from memory

-- The headers that your limits have as their key, in lower case. The node gets no others of the client's.
local keys = { "x-user-id", "authorization" }

-- The fields of the answer, and what follows txn.openclaw_ in the names of their variables.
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
	-- The address that HAProxy was called from. Behind another proxy, put the client's in its place, by
	-- http-request set-src. HAProxy has to be among the node's trusted_proxies, as 127.0.0.1 is by default.
	local headers = {
		["x-forwarded-for"] = { txn.f:src() },
		["x-forwarded-uri"] = { txn.f:pathq() },
		["x-forwarded-method"] = { txn.f:method() },
	}
	local received = txn.http:req_get_headers()
	for _, name in ipairs(keys) do
		if received[name] then
			headers[name] = {}
			for i = 0, #received[name] do -- HAProxy counts them from 0
				table.insert(headers[name], received[name][i])
			end
		end
	end

	local answer = core.httpclient():get { url = url, headers = headers, timeout = wait }
	if not answer or not answer.headers or answer.status < 200 or answer.status > 501 then
		return -- 502 to 504: there is no node
	end
	txn:set_var("txn.openclaw_status", answer.status)
	for name, var in pairs(fields) do
		if answer.headers[name] then
			txn:set_var("txn.openclaw_" .. var, answer.headers[name][0])
		end
	end
end, 1)
