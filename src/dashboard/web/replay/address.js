// A lesson's place in the page's address. `#lessons/figure-8/4` is the fourth caption, and
// `#lessons/figure-8/4+3` is three steps after it.

/** Browsers limit how often a page may change its address. */
export const ADDRESS_DELAY_MS = 150;

/**
 * @typedef {object} Place
 * @property {string | undefined} name Without a name, the list of lessons is shown.
 * @property {number} caption Counted from 1.
 * @property {number} stepsAfter
 */

/**
 * @param {string} hash
 * @returns {Place}
 */
export function parsePlace(hash) {
  const [, name, position = ''] = hash.split('/');
  const [caption, stepsAfter] = position.split('+').map((it) => parseInt(it, 10) || 0);
  return { name, caption: Math.max(caption, 1), stepsAfter: Math.max(stepsAfter ?? 0, 0) };
}

/**
 * Adds no entry to the history, so that Back leaves the lesson.
 * @param {Place} place
 * @returns {void}
 */
export function keepInAddress({ name, caption, stepsAfter }) {
  const lesson = `#lessons/${name}`;
  const position = stepsAfter > 0 ? `${caption}+${stepsAfter}` : `${caption}`;
  const hash = position === '1' ? lesson : `${lesson}/${position}`;
  // The player runs on for a moment after the user has followed a link.
  const isOpen = `${location.hash}/`.startsWith(`${lesson}/`);
  if (isOpen && hash !== location.hash) history.replaceState(null, '', hash);
}
