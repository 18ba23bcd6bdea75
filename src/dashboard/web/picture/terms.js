// The colour of a term, which is the same in every view.

const COLOR_COUNT = 8;

/**
 * A CSS colour. Text on it takes `var(--on-term)`. Colours repeat, so show the number too.
 * @param {number} term
 * @returns {string}
 */
export function termColor(term) {
  return `var(--term-${term % COLOR_COUNT})`;
}
