// The list of lessons, or the player with one of them: the Lessons tab, and `lessons.html`.

import { html } from '../shared/dom.js';
import { ADDRESS_DELAY_MS, keepInAddress, parsePlace } from './address.js';
import { createPlayer } from './player.js';

/** @import {Recording} from './recording.js' */

const PAPER = { href: 'https://raft.github.io/raft.pdf', target: '_blank', rel: 'noreferrer' };

/**
 * An item of `lessons/index.json`.
 * @typedef {{name: string, title: string, section: string, summary: string}} Lesson
 */

/**
 * @param {HTMLElement} container
 * @param {object} source
 * @param {(name: string) => Promise<unknown>} source.load Loads a file of `lessons/`.
 * @param {string} source.subject What the introduction calls the code that the lessons run.
 * @returns {{show(hash: string): void, hide(): void}}
 */
export function createLessons(container, { load, subject }) {
  const root = html('div', { class: 'lessons' });
  container.append(root);
  const pageTitle = document.title;
  /** @type {{destroy(): void} | null} */
  let player = null;
  /** Counts the changes of view, so that a late answer does not replace a newer view. */
  let generation = 0;
  let addressTimer = 0;

  /** @returns {void} */
  function hide() {
    document.title = pageTitle;
    generation += 1;
    clearTimeout(addressTimer);
    player?.destroy();
    player = null;
    root.replaceChildren();
  }

  /** @type {(hash: string) => Promise<void>} */
  async function show(hash) {
    const { name, caption, stepsAfter } = parsePlace(hash);
    hide();
    root.append(html('p', { class: 'lesson-list muted', role: 'status' }, 'Loading…'));
    const mine = generation;
    let lessons, recording;
    try {
      lessons = /** @type {Lesson[]} */ (await load('index'));
      const isKnown = lessons.some((lesson) => lesson.name === name);
      if (name && isKnown) recording = /** @type {Recording} */ (await load(name));
    } catch {
      if (mine === generation) root.replaceChildren(failure(() => show(hash)));
      return;
    }
    if (mine !== generation) return;
    document.title = `${recording?.title ?? 'Lessons'} · ${pageTitle}`;
    if (!name || !recording) return root.replaceChildren(list(lessons, subject, name));
    const captions = recording.steps.flatMap((it, step) => (it.caption ? [step] : []));
    root.replaceChildren();
    player = createPlayer(root, recording, {
      links: linksFrom(lessons, name),
      opening: captions[Math.min(caption, captions.length) - 1] + stepsAfter,
      onStep(step) {
        const shown = captions.filter((it) => it <= step).length;
        const place = { name, caption: shown, stepsAfter: step - captions[shown - 1] };
        clearTimeout(addressTimer);
        if (place.stepsAfter === 0) keepInAddress(place);
        else addressTimer = setTimeout(() => keepInAddress(place), ADDRESS_DELAY_MS);
      },
    });
    // On a phone, a lesson needs the whole screen.
    root.scrollIntoView();
  }

  return { show, hide };
}

/**
 * @param {Lesson[]} lessons
 * @param {string} subject
 * @param {string} [unknown] The name that was asked for, which is not a lesson's.
 * @returns {HTMLElement}
 */
function list(lessons, subject, unknown) {
  const items = lessons.map(({ name, title, section, summary }, position) => {
    const link = html(
      'a',
      { class: 'card', href: `#lessons/${name}`, 'data-lesson': name },
      html('span', { class: 'lesson-number', 'aria-hidden': 'true' }, String(position + 1)),
      html('h3', {}, title),
      html('p', {}, summary),
      html('span', { class: 'badge' }, section),
    );
    return html('li', {}, link);
  });
  const introduction =
    `Each lesson is a run of ${subject}, with the messages and ` +
    'failures in a chosen order. Start with the first, which assumes nothing. The others name ' +
    'their sections of the Raft paper; “diss.” is Ongaro’s dissertation.';
  return html(
    'div',
    { class: 'lesson-list' },
    html('h2', {}, 'Lessons'),
    html('p', { class: 'muted' }, introduction),
    unknown && html('p', { role: 'alert' }, `There is no lesson “${unknown}”. Choose one below.`),
    html('ol', {}, ...items),
  );
}

/**
 * @param {Lesson[]} lessons
 * @param {string} [name] The lesson that is open.
 * @returns {HTMLElement[]}
 */
function linksFrom(lessons, name) {
  const next = lessons[lessons.findIndex((lesson) => lesson.name === name) + 1];
  const all = html('a', { href: '#lessons' }, 'All lessons');
  if (!next) return [all];
  const onward = html('a', { href: `#lessons/${next.name}`, title: next.title }, 'Next lesson');
  return [name === lessons[0].name ? html('a', PAPER, 'Raft paper') : all, onward];
}

/**
 * @param {() => void} retry
 * @returns {HTMLElement}
 */
function failure(retry) {
  const button = html('button', { type: 'button' }, 'Try again');
  button.addEventListener('click', retry);
  const text = 'The server that sent this page does not answer, so the lesson cannot be loaded.';
  return html('div', { class: 'lesson-list' }, html('p', { role: 'alert' }, text), button);
}
