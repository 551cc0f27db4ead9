export type RequestOptions<R> = import("./decide.js").Rule<R> & {
    peer?: string | null | ((request: R) => Address | Promise<Address>);
    trustedProxies?: string[];
};
export type Address = string | null | undefined;
export type AnyRequest = Record<"headers", object>;
export type NodeResponse = Record<"getHeader" | "writeHead" | "end", Function> & Record<"headersSent", boolean>;
export type Decision = {
    allowed: boolean;
    /**
     * For the response, whether or not the request is allowed.
     */
    headers: Record<string, string>;
    /**
     * Returns `headers`, merged with those that earlier
     * limits have set on a response.
     */
    headersFor: (res: Record<"getHeader", Function>) => Record<string, string>;
    /**
     * Absent if the request was skipped or is invalid.
     */
    result?: import("./result.js").Result;
    /**
     * Absent if the request is allowed.
     */
    denial?: {
        status: number;
        body: string;
    };
    /**
     * Returns the denial as a Fetch response.
     */
    response: () => Response;
    /**
     * Sends the denial on a response of Node.js.
     */
    send: (res: NodeResponse) => void;
    /**
     * Returns the tokens, which needs the API token. It counts once, and never throws.
     */
    refund: () => Promise<void>;
    /**
     * Counts the response in the limits whose `count_when` has its status, if any. That
     * needs the API token. It counts once, never throws, and need not be awaited.
     */
    observe: (status: number) => Promise<void>;
};
/**
 * @template {AnyRequest} R
 * @param {{client: import("./client.js").Client, limit: string, learned: import("./decide.js").Learned}} context
 * @param {R} request @param {RequestOptions<R>} options @returns {Promise<Decision>}
 */
export declare function decideRequest<R extends AnyRequest>(context: {
    client: import("./client.js").Client;
    limit: string;
    learned: import("./decide.js").Learned;
}, request: R, options: RequestOptions<R>): Promise<Decision>;
