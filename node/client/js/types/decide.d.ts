export type Rule<Request, Response = void> = {
    /**
     * Required, unless `keys`
     * is set. A function returns the key. With "config", the keys are read from the request as the limits' `key` settings say. With "address",
     * every limit counts the client's address.
     */
    key?: "config" | "address" | ((request: Request, response: Response) => Identity | Promise<Identity>);
    /**
     * Returns named keys,
     * instead of `key`.
     */
    keys?: (request: Request, response: Response) => Record<string, Identity> | Promise<Record<string, Identity>>;
    /**
     * With 0, only a block or a lockout denies. Default: 1
     */
    cost?: number | ((request: Request, response: Response) => number | Promise<number>);
    /**
     * For limits with `counts`.
     */
    amounts?: (request: Request, response: Response) => import("./request.js").Amounts | Promise<import("./request.js").Amounts>;
    /**
     * With `refillRate`, for limits with
     * `sized_by: caller`.
     */
    capacity?: number | ((request: Request, response: Response) => number | Promise<number>);
    /**
     * Tokens per second, or a rate such as "600/m".
     */
    refillRate?: Rate | ((request: Request, response: Response) => Rate | Promise<Rate>);
    /**
     * If it returns or resolves to a truthy value, the request is not limited.
     */
    skip?: (request: Request, response: Response) => unknown;
    /**
     * A CORS preflight skips the limits whose keys it lacks.
     */
    skipPreflight?: boolean;
    /**
     * The header in which a hosting platform sends the client's address, such as "Fly-Client-IP". It is read
     * only from trusted proxies. Unless it has exactly one address, X-Forwarded-For applies.
     */
    clientAddressHeader?: string;
    /**
     * Limits requests in this process while no node responds. Each takes one token from a
     * bucket for its `key` or `keys`, or else for the client's address. It requires `onFailure: "open"`.
     */
    fallback?: {
        capacity: number;
        refillRate: Rate;
    };
};
export type Identity = unknown;
export type Rate = number | string;
export type Result = import("./result.js").Result;
export type Take = {
    who: import("./request.js").Key;
    price: import("./request.js").Cost;
    incoming: import("./describe.js").Incoming;
    preflight: boolean;
};
export type Learned = Map<string, string[] | undefined>;
export type Verdict = {
    headers: Record<string, string>;
    result?: Result;
    /**
     * The response to send instead of the application's.
     */
    refusal?: {
        status: number;
        body: string;
    };
    /**
     * Undoes the take, if it has consumed anything. It counts once, and never throws.
     */
    refund?: () => Promise<void>;
    /**
     * Counts the response, if a limit counts its status. It counts once, and never throws.
     */
    observe?: (status: number) => Promise<void>;
};
export declare const ruleOptions: string[];
/**
 * @template Request, Response
 * @param {Rule<Request, Response>} options
 * @param {object} context
 * @param {import("./client.js").Client} context.client
 * @param {string} context.limit
 * @param {Learned} context.learned
 * @param {string} context.trust  The setting that makes the application trust a proxy.
 * @param {"likely" | "possible"} [context.refunds]  If they are only possible, a take gets an idempotency key only where a refund requires it.
 */
export declare function decider<Request, Response>(options: Rule<Request, Response>, { client, limit, learned, trust, refunds }: {
    client: import("./client.js").Client;
    limit: string;
    learned: Learned;
    trust: string;
    refunds?: "likely" | "possible";
}): (request: Request, response: Response, incoming: import("./describe.js").Incoming) => Promise<Verdict>;
