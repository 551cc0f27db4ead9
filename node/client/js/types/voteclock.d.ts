/** @returns {number} */
export declare const nextVoteTime: () => number;
/**
 * Takes the time that a node has offered instead of the one that was sent, and returns whether to repeat the vote with it.
 * A time that has passed during the call belongs to a later vote, which must stand. Any other shows that clocks differ.
 * @param {number} sent @param {number} usable @returns {boolean}
 */
export declare function adoptVoteTime(sent: number, usable: number): boolean;
