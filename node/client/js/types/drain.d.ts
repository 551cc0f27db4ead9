/** The scopes of a client that have outlived their functions. */
export declare class OpenStreams {
    /** Calls untilStreamed, and adds a promise of the scope's end. @template T @param {T} value @param {number} idle @param {() => Promise<void>} end */
    follow<T>(value: T, idle: number, end: () => Promise<void>): {
        copy: T;
        body?: import("./unread.js").Body;
        ended: Promise<void>;
    } | undefined;
    get size(): number;
    /** @param {(error: Error) => void} onError */
    settle(onError: (error: Error) => void): Promise<void>;
}
