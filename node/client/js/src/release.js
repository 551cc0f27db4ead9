import { UnavailableError } from "./errors.js";
import { encode } from "./protocol.js";
import { isDecision } from "./result.js";

/**
 * Returns a job for the backlog that replays a reservation whose outcome is unknown to learn its ID, and settles it with no usage.
 * @param {import("./cluster.js").Cluster} cluster @param {import("./transport.js").Call} call @param {string[]} amounts  Their names.
 */
export function releaseJob(cluster, call, amounts) {
  /** @type {string | undefined} */
  let id;
  // Gossip may still bring the record, and a silent node may still read the request. So these are asked in turn; [] is any node.
  const targets = [[], [], ...[...new Set(call.silent)].map((name) => [name]), []];
  call = { ...call, silent: [], replayOnly: true, headers: { "X-RateLimit-Replay": "only" } };
  return async () => {
    if (!id) {
      call.only = targets[0];
      const { status, body } = await cluster.ask(call, (body, status) => [400, 404, 409].includes(status) || isDecision(body, status));
      if (status === 409 || status === 400) return; // it has ended, or is invalid
      if (body.reason !== "undecided") targets.shift();
      id = body.id;
      if (!id && targets.length > 0) throw unconfirmed();
    }
    if (id) await release(cluster, { id, strict: Boolean(call.strict), granter: call.granter }, amounts);
  };
}

/**
 * Settles a reservation with no usage.
 * @param {import("./cluster.js").Cluster} cluster @param {{id: string, strict: boolean, granter?: number}} reservation @param {string[]} amounts  Their names.
 */
export async function release(cluster, { id, strict, granter }, amounts) {
  const path = `/v1/settle/${encode(id)}?${amounts.map((name) => `${encode(name)}=0`).join("&")}`;
  /** @type {import("./transport.js").Call} */
  const call = { method: "POST", path, strict, first: granter };
  const { body } = await cluster.ask(call, (body, status) => status < 300 && body.id === id);
  if (call.strict && !body.applied) throw unconfirmed();
}

const unconfirmed = () => new UnavailableError("openclaw-edge: no node has confirmed the release");
