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
  call = { ...call, silent: [], only: call.strict ? [] : call.silent }; // other nodes may not know of it yet
  return async () => {
    id ??= await findReservation(cluster, call);
    if (id) await release(cluster, { id, strict: Boolean(call.strict) }, amounts);
  };
}

/**
 * Settles a reservation with no usage.
 * @param {import("./cluster.js").Cluster} cluster @param {{id: string, strict: boolean | undefined}} reservation @param {string[]} amounts  Their names.
 */
export async function release(cluster, { id, strict }, amounts) {
  const path = `/v1/settle/${encode(id)}?${amounts.map((name) => `${encode(name)}=0`).join("&")}`;
  /** @type {import("./transport.js").Call} */
  const call = { method: "POST", path, strict, probe: strict === undefined };
  const { body } = await cluster.ask(call, (body, status) => status < 300 && body.id === id);
  if (call.strict && !body.applied) throw unconfirmed();
}

/** @param {import("./cluster.js").Cluster} cluster @param {import("./transport.js").Call} call @returns {Promise<string | undefined>} */
async function findReservation(cluster, call) {
  if (cluster.honorsKeys === false) return; // a replay would only make another
  const { body } = await cluster.ask(call, (body, status) => status === 409 || isDecision(body, status)); // 409: it has ended
  if (body.reason === "undecided") throw unconfirmed();
  return body.id;
}

const unconfirmed = () => new UnavailableError("openclaw-edge: the coordinator of strict limits has not confirmed the release");
