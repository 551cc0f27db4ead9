// The token of whoever uses the page, and requests to the node.

const saved = "openclaw-token";

// session has the token, and what the node accepts it for: "operator", "reader", or "" while that is unknown.
export const session = { token: sessionStorage.getItem(saved) ?? "", role: "" };

export function setToken(token) {
  Object.assign(session, { token, role: "" });
  if (token) sessionStorage.setItem(saved, token);
  else sessionStorage.removeItem(saved);
}

// ask calls the API relative to the page, which a proxy may serve under a prefix. It throws if the node does not respond.
export async function ask(path, { method = "GET", headers = {}, body, token = session.token } = {}) {
  if (token) headers = { ...headers, Authorization: "Bearer " + token };
  if (body) headers = { ...headers, "Content-Type": "application/json" };
  const reply = await fetch("." + path, { method, headers, body: body && JSON.stringify(body), cache: "no-store", signal: AbortSignal.timeout(5000) });
  return { ok: reply.ok, status: reply.status, body: await reply.json() };
}

// roleOf finds out what a token is valid for. It returns {role}, or {why} it is not valid.
export async function roleOf(token) {
  const stats = await ask("/v1/stats", { token });
  if (stats.ok) return { role: "operator" };
  // A node that lets local clients read without a token ignores a wrong one.
  if ((await ask("/v1/limits", { token })).ok && !(await ask("/v1/limits", { token: "" })).ok) return { role: "reader" };
  return { why: stats.status === 401 ? "This node does not accept that token." : stats.body.detail };
}
