/** The length of a description that nodes and common proxies accept. */
export declare const maxDescription = 8000;
/** The maximum length of a take's URL and description together. It leaves room for a JWT of 16 KiB. */
export declare const maxDescribed = 28000;
export type Incoming = {
    /**
     * The address of the connection, or "". That of a Unix socket is 127.0.0.1.
     */
    peer: string;
    /**
     * The connection is over a Unix socket.
     */
    unix?: boolean;
    /**
     * Reports whether the application has passed a visitor's address as the peer.
     */
    isReplaced?: () => boolean;
    /**
     * The client's address, if the application has proxy settings of its own.
     */
    client?: string;
    /**
     * Reports whether those settings trust the peer.
     */
    trustsPeer?: () => boolean;
    /**
     * The host according to the framework.
     */
    appHost?: () => string | undefined;
    /**
     * The paths that the framework's routers see.
     */
    appPaths?: () => string[];
    /**
     * Detects a body that no header announces, as in HTTP/2.
     */
    hasBody?: () => boolean | Promise<boolean>;
    method: string;
    /**
     * The path and query, not decoded.
     */
    target: string;
    /**
     * The values of a header, by lower-case name.
     */
    header: (name: string) => string[];
};
/**
 * @typedef {object} Incoming  An HTTP request, independent of the framework.
 * @property {string} peer  The address of the connection, or "". That of a Unix socket is 127.0.0.1.
 * @property {boolean} [unix]  The connection is over a Unix socket.
 * @property {() => boolean} [isReplaced]  Reports whether the application has passed a visitor's address as the peer.
 * @property {string} [client]  The client's address, if the application has proxy settings of its own.
 * @property {() => boolean} [trustsPeer]  Reports whether those settings trust the peer.
 * @property {() => string | undefined} [appHost]  The host according to the framework.
 * @property {() => string[]} [appPaths]  The paths that the framework's routers see.
 * @property {() => boolean | Promise<boolean>} [hasBody]  Detects a body that no header announces, as in HTTP/2.
 * @property {string} method
 * @property {string} target  The path and query, not decoded.
 * @property {(name: string) => string[]} header  The values of a header, by lower-case name.
 */
/** @param {Incoming} request @param {string[]} needs @param {unknown} key  The middleware's option. */
export declare function describe(request: Incoming, needs: string[], key: unknown): string;
/** Reports whether a request is a CORS preflight. @param {Incoming} request */
export declare function isPreflight({ method, header, hasBody }: Incoming): Promise<boolean>;
/** Returns a path without so many segments at its start. @param {string} target @param {string} prefix  Such as /api/:tenant. */
export declare const below: (target: string, prefix: string) => string;
