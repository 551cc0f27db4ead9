export { Client } from "./client.js";
export { EdgeError, OutcomeUnknownError, RequestError, UnavailableError } from "./errors.js";
/**
 * Returns the key of an address such as Express's `req.ip`: itself for IPv4, and its /64 for IPv6,
 * because a visitor can use any address of that network. It removes a port, and returns "" if there
 * is no address.
 * @param {string | null | undefined} ip
 */
export declare const addressKey: (ip: string | null | undefined) => string;
export type Bucket = import("./client.js").Bucket;
export type Config = import("./client.js").Config;
export type Reservation = import("./client.js").Reservation;
export type Decision = import("./decision.js").Decision;
export type Ranking = import("./ratings.js").Ranking;
export type Rating = import("./ratings.js").Rating;
export type VoteResult = import("./ratings.js").VoteResult;
export type Amounts = import("./request.js").Amounts;
export type Cost = import("./request.js").Cost;
export type Key = import("./request.js").Key;
export type Queue = import("./request.js").Queue;
export type Result = import("./result.js").Result;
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
