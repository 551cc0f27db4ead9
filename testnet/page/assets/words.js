// Numbers in words, written alike in every view.

import { number } from "/page/dom.js";

/**
 * plural returns a count with its noun. A unit that the user has named stays as it is.
 * @param {number} count
 * @param {string} nouns the plural
 */
export function plural(count, nouns) {
  return number(count) + " " + (count === 1 ? nouns.replace(/^(token|request|member)s$/, "$1") : nouns);
}

/** @param {number} share from 0 to 1 */
export const percent = (share) => number(100 * share) + "%";

/** @param {number} rate per second */
export const perSecond = (rate) => number(rate, rate > 0 && rate < 10 ? 1 : 0);

/** @param {string[]} names */
export const enumerate = (names) => new Intl.ListFormat("en-GB").format(names);
