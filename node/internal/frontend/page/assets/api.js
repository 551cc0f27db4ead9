// The token of whoever uses the page, and requests to the node.

/** @typedef {{ok: boolean, status: number, body: any, headers?: Headers, isForeign?: boolean}} Reply */
/** @typedef {{method?: string, headers?: Record<string, string>, body?: object, token?: string, timeout?: number}} Options */

const saved = "openclaw-token";

// session has the token, and what the node accepts it for: "operator", "reader", or "" while that is unknown. members is the size of the cluster, and
// isReady what /readyz has said last.
export const session = { token: sessionStorage.getItem(saved) ?? "", role: "", members: 0, isReady: true };

export function setToken(token) {
  Object.assign(session, { token, role: "" });
  if (token) sessionStorage.setItem(saved, token);
  else sessionStorage.removeItem(saved);
}

// ask calls the API relative to the page, which a proxy may serve under a prefix. Every failure has body.detail. One that is not the node's own
// response isForeign: it comes from a gateway, or has the status 0 if nothing has responded.
/** @type {(path: string, options?: Options) => Promise<Reply>} */
export async function ask(path, { method = "GET", headers = {}, body, token = session.token, timeout = 5000 } = {}) {
  if (token) headers = { ...headers, Authorization: "Bearer " + token };
  if (body) headers = { ...headers, "Content-Type": "application/json" };
  try {
    const reply = await fetch("." + path, { method, headers, body: body && JSON.stringify(body), cache: "no-store", signal: AbortSignal.timeout(timeout) });
    return interpret(reply, await reply.text());
  } catch {
    return { ok: false, status: 0, isForeign: true, body: { detail: "The node did not respond." } };
  }
}

/** @type {(reply: Response, text: string) => Reply} */
function interpret({ ok, status, headers }, text) {
  let body;
  try {
    body = JSON.parse(text);
  } catch {
    text = headers.get("Content-Type")?.includes("html") ? (/<title>(.*?)</is.exec(text)?.[1] ?? "") : text;
  }
  const isProblem = body?.status === status && ["type", "title", "detail", "code"].every((field) => typeof body[field] === "string");
  if (ok ? body : isProblem) return { ok, status, body, headers };
  const message = [body?.detail, body?.message, body?.error?.message, body?.error, text].find((it) => typeof it === "string").trim().slice(0, 300);
  return { ok: false, status, isForeign: true, body: { detail: `A gateway in front of the node responded with ${status}${message && `: “${message}”`}.` } };
}

/** @type {(reply: Reply) => boolean} */
export const rejectsToken = (reply) => reply.body.code === "invalid_token";

// roleOf finds out what a token is valid for. It returns {role}, or {why} it is not valid, or the {failure} that leaves this open.
/** @type {(token: string) => Promise<{role?: string, why?: string, failure?: Reply}>} */
export async function roleOf(token) {
  const stats = await ask("/v1/stats", { token });
  if (stats.ok) return { role: "operator" };
  if (!rejectsToken(stats)) return { failure: stats };
  const [own, anonymous] = await Promise.all([ask("/v1/limits", { token }), ask("/v1/limits", { token: "" })]);
  const failure = [own, anonymous].find((reply) => !reply.ok && !rejectsToken(reply));
  if (failure) return { failure };
  if (own.ok && !anonymous.ok) return { role: "reader" }; // a node that lets local clients read without a token ignores a wrong one
  return { why: stats.status === 401 ? "This node does not accept that token." : stats.body.detail };
}
