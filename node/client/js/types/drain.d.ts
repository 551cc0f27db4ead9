/** The scopes of a client that have outlived their functions. */
export declare class OpenStreams {
    get size(): number;
    /** @param {(error: Error) => void} onError */
    settle(onError: (error: Error) => void): Promise<void>;
}
