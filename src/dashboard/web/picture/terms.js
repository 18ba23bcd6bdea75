// The colour of a term, which is the same in every view.

/** Term 0 is grey, which elsewhere means that a server is down. Figure 7 needs eight others. */
const COLOR_COUNT = 8;

/**
 * A CSS colour. Text on it takes `var(--on-term)`. Colours repeat, so show the number too.
 * @param {number} term
 * @returns {string}
 */
export function termColor(term) {
  return `var(--term-${term > 0 ? 1 + ((term - 1) % COLOR_COUNT) : 0})`;
}
