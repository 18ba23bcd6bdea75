// The entry of a self-contained page. It plays the recording that is embedded in the page, and
// keeps the step in the address as `#step=N`.

import { html } from '../shared/dom.js';
import { createThemeButton } from '../shared/theme.js';
import { createPlayer } from './player.js';

/** @import {Recording} from './recording.js' */

/** Browsers limit how often a page may change its address. */
const ADDRESS_DELAY_MS = 150;

/**
 * @param {Recording} recording
 * @returns {void}
 */
function showPage(recording) {
  const main = html('main', { class: 'replay-main' });
  const title = html('h1', {}, recording.title);
  document.title = recording.title;
  document.body.classList.add('replay-page');
  document.body.append(html('header', { class: 'top-bar' }, title, createThemeButton()), main);
  if (recording.steps.length === 0) {
    main.append(html('p', {}, `${recording.summary} The run has no steps.`));
    return;
  }

  let timer = 0;
  const player = createPlayer(main, recording, {
    onStep(step) {
      clearTimeout(timer);
      timer = setTimeout(() => history.replaceState(null, '', `#step=${step}`), ADDRESS_DELAY_MS);
    },
  });
  /** @returns {void} */
  const followAddress = () => {
    const match = /^#step=(\d+)$/.exec(location.hash);
    if (match) player.seek(Number(match[1]));
  };
  addEventListener('hashchange', followAddress);
  followAddress();
}

showPage(JSON.parse(document.getElementById('recording')?.textContent ?? ''));
