// The entry of a self-contained page. It plays the recording that is embedded in the page, and
// keeps the step in the address as `#step=N`.

import { html } from '../shared/dom.js';
import { createThemeButton } from '../shared/theme.js';
import { ADDRESS_DELAY_MS } from './address.js';
import { createPlayer } from './player.js';

/** @import {Recording} from './recording.js' */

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
  /** @type {number | undefined} */
  let opening;
  const player = createPlayer(main, recording, {
    onStep(step) {
      clearTimeout(timer);
      opening ??= step;
      // Without a step in the address, a reload after the next grading opens at the new mistake.
      if (step === opening && !location.hash) return;
      timer = setTimeout(() => history.replaceState(null, '', `#step=${step}`), ADDRESS_DELAY_MS);
    },
  });
  /** @type {(address: string) => void} */
  const follow = (address) => {
    const match = /#step=(\d+)$/.exec(address);
    if (match) player.seek(Number(match[1]));
  };
  // The timer may have changed `location` again before this event arrives.
  addEventListener('hashchange', (event) => follow(event.newURL));
  follow(location.href);
}

showPage(JSON.parse(document.getElementById('recording')?.textContent ?? ''));
