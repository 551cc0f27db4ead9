export { Client } from "./client.js";
export { EdgeError, OutcomeUnknownError, RequestError, UnavailableError } from "./errors.js";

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
