// Lets the user move the window along the logs, with buttons or a sideways wheel. Logs are too long
// for the browser to scroll, so only the columns of the window exist.

import { html, setAttributes } from '../../shared/dom.js';
import { lastIndexOf, startingAfter } from './window.js';

/** @import {ServerState} from '../../shared/types.js' */
/** @import {LogWindow} from './window.js' */

const WHEEL_PX_PER_COLUMN = 40;

/**
 * @param {HTMLElement} rows
 * @param {() => void} draw It must call `apply`.
 */
export function createScrolling(rows, draw) {
  /** The index before the first column, if the user has chosen it. @type {number | null} */
  let start = null;
  /** @type {{usual: LogWindow, shown: LogWindow} | null} */
  let windows = null;
  let wheel_px = 0;

  /** @param {number | null} index */
  function moveTo(index) {
    start = index;
    draw();
  }

  /** @param {number} columns */
  function moveBy(columns) {
    if (!windows || (columns < 0 ? earlier : later).ariaDisabled) return;
    const { usual, shown } = windows;
    const target = lastIndexOf(shown, columns);
    // On its way forward, the window stops where it follows the logs again.
    moveTo(shown.start < usual.start && target >= usual.start ? null : target);
  }

  /** @type {(label: string, sign: string, action: () => void) => HTMLElement} */
  function button(label, sign, action) {
    const element = html('button', { type: 'button', 'aria-label': label, title: label }, sign);
    element.addEventListener('click', action);
    return element;
  }

  const halfWindow = () => Math.ceil((windows?.shown.columns ?? 0) / 2);
  const earlier = button('Earlier entries', '‹', () => moveBy(-halfWindow()));
  const later = button('Later entries', '›', () => moveBy(halfWindow()));
  const follow = button('Follow the logs', '»', () => moveTo(null));
  const element = html('div', { class: 'log-scrolling' }, earlier, later, follow);
  rows.addEventListener('wheel', (event) => {
    const { deltaX, deltaY } = event;
    const [x, y] = event.shiftKey ? [deltaX || deltaY, 0] : [deltaX, deltaY];
    if (Math.abs(x) <= Math.abs(y)) return;
    event.preventDefault();
    const columns = Math.trunc((wheel_px + x) / WHEEL_PX_PER_COLUMN);
    wheel_px = (wheel_px + x) % WHEEL_PX_PER_COLUMN;
    if (columns !== 0) moveBy(columns);
  }, { passive: false });

  return {
    element,
    /** @param {number} index It gets the second column, after the entry that precedes it. */
    reveal: (index) => moveTo(index - 2),
    /** @type {(usual: LogWindow, states: ServerState[]) => LogWindow} */
    apply(usual, states) {
      const shown = start === null ? usual : startingAfter(usual, states, start);
      windows = { usual, shown };
      const end = lastIndexOf(shown, shown.columns);
      const isUseful = [
        states.some((state) => state.first_index <= shown.start),
        states.some((state) => state.last_index > end),
        start !== null,
      ];
      [earlier, later, follow].forEach((it, i) =>
        setAttributes(it, { 'aria-disabled': !isUseful[i] && 'true' }));
      element.hidden = !isUseful.includes(true);
      return shown;
    },
  };
}
