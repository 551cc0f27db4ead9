import { addressKey as keyOf, withoutPort } from "./address.js";

export { Client } from "./client.js";
export { EdgeError, OutcomeUnknownError, RequestError, UnavailableError } from "./errors.js";

/**
 * Returns the key of an address such as Express's `req.ip`: itself for IPv4, and its /64 for IPv6,
 * because a visitor can use any address of that network. It removes a port, and returns "" if there
 * is no address.
 * @param {string | null | undefined} ip
 */
export const addressKey = (ip) => keyOf(withoutPort(ip ?? ""));

/**
 * @typedef {import("./client.js").Bucket} Bucket
 * @typedef {import("./client.js").Config} Config
 * @typedef {import("./client.js").Reservation} Reservation
 * @typedef {import("./decision.js").Decision} Decision
 * @typedef {import("./ratings.js").Ranking} Ranking
 * @typedef {import("./ratings.js").Rating} Rating
 * @typedef {import("./ratings.js").VoteResult} VoteResult
 * @typedef {import("./request.js").Amounts} Amounts
 * @typedef {import("./request.js").Cost} Cost
 * @typedef {import("./request.js").Key} Key
 * @typedef {import("./request.js").Queue} Queue
 * @typedef {import("./result.js").Result} Result
 */
