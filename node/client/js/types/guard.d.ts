import { Client } from "./client.js";
export type Middleware<Request, Response> = {
    /**
     * A limit or group in the nodes' config.
     */
    limit: string;
    /**
     * The responses that count.
     * The others are refunded, which needs the API token. A status of 400 or more is a failure. Default: all
     */
    count?: "failed" | "successful" | ((status: number, request: Request, response: Response) => boolean | Promise<boolean>);
};
export type Options<Request, Response = void> = Middleware<Request, Response> & import("./decide.js").Rule<Request, Response> & (import("./client.js").Config | {
    client: Client;
});
export type Verdict = import("./decide.js").Verdict & {
    finish?: (status: number) => Promise<void>;
};
/**
 * @template Request, Response
 * @param {Options<Request, Response>} options
 * @param {{options?: string[], trust: string}} framework  Its further options, and how to make it trust a proxy.
 * @returns {(request: Request, response: Response, incoming: import("./describe.js").Incoming) => Promise<Verdict>}
 */
export declare function guard<Request, Response>(options: Options<Request, Response>, framework: {
    options?: string[];
    trust: string;
}): (request: Request, response: Response, incoming: import("./describe.js").Incoming) => Promise<Verdict>;
/** Returns the headers of a denial for an application's own response. @param {Verdict} verdict */
export declare function denialHeaders({ headers }: Verdict): {
    [x: string]: string;
};
/**
 * Calls `finish` with the status of a response of Node.js when its headers are written, because a long stream would outlast the record that
 * its refund needs. A function may read more than the status, so it waits for the end. A request whose client leaves earlier stays counted.
 * @param {any} res @param {unknown} count @param {(status: number) => Promise<void>} finish
 */
export declare function whenCountable(res: any, count: unknown, finish: (status: number) => Promise<void>): undefined;
/**
 * Observes the status of a response of Node.js, even if its client has left. It leaves out the denial of later middleware, so that bans cannot
 * feed each other.
 * @param {any} res @param {{getHeader(name: string): unknown}} reply  It has the response's headers. @param {(status: number) => unknown} observe
 */
export declare function observeResponse(res: any, reply: {
    getHeader(name: string): unknown;
}, observe: (status: number) => unknown): void;
