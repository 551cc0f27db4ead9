import { Client } from "./client.js";
export type Rule<Request, Response = void> = {
    /**
     * A limit or group in the nodes' config.
     */
    limit: string;
    /**
     * Returns the key. With "config", the
     * keys are read from the request as the limits' `key` settings say. Default: the client's address, or "config" if the limits have conditions
     */
    key?: "config" | ((request: Request, response: Response) => Identity | Promise<Identity>);
    /**
     * Returns named keys,
     * instead of `key`.
     */
    keys?: (request: Request, response: Response) => Record<string, Identity> | Promise<Record<string, Identity>>;
    /**
     * Default: 1
     */
    cost?: number | ((request: Request, response: Response) => number);
    /**
     * For limits with `counts`.
     */
    amounts?: (request: Request, response: Response) => import("./request.js").Amounts;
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
     * The responses that count.
     * The others are refunded, which needs the API token. A status of 400 or more is a failure. Default: all
     */
    count?: "failed" | "successful" | ((status: number, request: Request, response: Response) => boolean | Promise<boolean>);
};
export type Options<Request, Response = void> = Rule<Request, Response> & (import("./client.js").Config | {
    client: Client;
});
export type Identity = unknown;
export type Rate = number | string;
export type Result = import("./result.js").Result;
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
     * Must be called with the status of the application's response. It never throws.
     */
    finish?: (status: number) => Promise<void>;
};
/**
 * @template Request, Response
 * @param {Options<Request, Response>} options
 * @param {{options?: string[], trust: string}} framework  Its further options, and how to make it trust a proxy.
 */
export declare function guard<Request, Response>(options: Options<Request, Response>, framework: {
    options?: string[];
    trust: string;
}): (request: Request, response: Response, incoming: import("./describe.js").Incoming) => Promise<Verdict>;
/** @param {string} name @param {unknown} option @param {string} [alternatives] @returns {((...args: any[]) => any) | undefined} */
export declare function optionalFunction(name: string, option: unknown, alternatives?: string): ((...args: any[]) => any) | undefined;
/** Returns the headers of a denial for an application's own response. @param {Verdict} verdict */
export declare function denialHeaders({ headers }: Verdict): {
    [x: string]: string;
};
