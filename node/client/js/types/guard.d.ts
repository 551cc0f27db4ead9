import { Client } from "./client.js";
export type Rule<Request> = {
    /**
     * A limit or group in the nodes' config.
     */
    limit: string;
    /**
     * Returns the key. Default: the client's
     * address, or what the limits' `key` settings read from the request if they have conditions
     */
    key?: (request: Request) => Identity | Promise<Identity>;
    /**
     * Returns named keys, instead of `key`.
     */
    keys?: (request: Request) => Record<string, Identity> | Promise<Record<string, Identity>>;
    /**
     * Default: 1
     */
    cost?: number | ((request: Request) => number);
    /**
     * For limits with `counts`.
     */
    amounts?: (request: Request) => import("./request.js").Amounts;
};
export type Options<Request> = Rule<Request> & (import("./client.js").Config | {
    client: Client;
});
export type Identity = unknown;
export type Result = import("./result.js").Result;
export type Verdict = {
    headers: Record<string, string>;
    result?: Result;
    refusal?: {
        status: number;
        body: string;
    };
};
/** @template Request @param {Options<Request>} options */
export declare function guard<Request>(options: Options<Request>): (request: Request, incoming: import("./describe.js").Incoming, address?: string) => Promise<Verdict>;
/**
 * Returns the values of a header as the application sees it, so that earlier middleware can set or delete it.
 * If the runtime has only joined or dropped repetitions, it returns all of them.
 * @param {string} name @param {string | string[] | null | undefined} value @param {string[]} [raw]  Alternating names and values.
 */
export declare function headerValues(name: string, value: string | string[] | null | undefined, raw?: string[]): string[];
/**
 * @param {{method?: string, url?: string, originalUrl?: string, headers: Record<string, string | string[] | undefined>,
 *   rawHeaders: string[], socket: {remoteAddress?: string}}} req  A request of Node.js.
 * @returns {import("./describe.js").Incoming}
 */
export declare const fromNode: (req: {
    method?: string;
    url?: string;
    originalUrl?: string;
    headers: Record<string, string | string[] | undefined>;
    rawHeaders: string[];
    socket: {
        remoteAddress?: string;
    };
}) => import("./describe.js").Incoming;
