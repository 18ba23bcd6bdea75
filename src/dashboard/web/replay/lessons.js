// The Lessons tab: the list of lessons, or the player with one of them. The address names the
// lesson and the number of its caption, as in `#lessons/figure-8/4`.

import { html } from '../shared/dom.js';
import { createPlayer } from './player.js';

/** @import {Recording} from './recording.js' */

const LOAD_TIMEOUT_MS = 10_000;
const PAPER = { href: 'https://raft.github.io/raft.pdf', target: '_blank', rel: 'noreferrer' };

/**
 * An item of `lessons/index.json`.
 * @typedef {{name: string, title: string, section: string, summary: string}} Lesson
 */

/**
 * @param {HTMLElement} container
 * @returns {{show(name?: string, caption?: number): void, hide(): void}}
 */
export function createLessons(container) {
  const root = html('div', { class: 'lessons' });
  container.append(root);
  const pageTitle = document.title;
  /** @type {Map<string, unknown>} The files fetched so far. They outlast the server. */
  const files = new Map();
  /** @type {{destroy(): void} | null} */
  let player = null;
  /** Counts the changes of view, so that a late answer does not replace a newer view. */
  let generation = 0;

  /** @type {(name: string) => Promise<unknown>} */
  async function load(name) {
    if (!files.has(name)) {
      const signal = AbortSignal.timeout(LOAD_TIMEOUT_MS);
      const response = await fetch(`assets/lessons/${name}.json`, { signal });
      if (!response.ok) throw new Error(`status ${response.status}`);
      files.set(name, await response.json());
    }
    return files.get(name);
  }

  /** A class kills and pauses servers, including the one that has sent this page. */
  async function loadAll() {
    for (const { name } of /** @type {Lesson[]} */ (await load('index'))) await load(name);
  }

  /** @returns {void} */
  function hide() {
    document.title = pageTitle;
    generation += 1;
    player?.destroy();
    player = null;
    root.replaceChildren();
  }

  /** @type {(name?: string, caption?: number) => Promise<void>} */
  async function show(name, caption = 1) {
    hide();
    root.append(html('p', { class: 'lesson-list muted', role: 'status' }, 'Loading…'));
    const mine = generation;
    let lessons, recording;
    try {
      lessons = /** @type {Lesson[]} */ (await load('index'));
      const isKnown = lessons.some((lesson) => lesson.name === name);
      if (name && isKnown) recording = /** @type {Recording} */ (await load(name));
    } catch {
      if (mine === generation) root.replaceChildren(failure(() => show(name, caption)));
      return;
    }
    if (mine !== generation) return;
    document.title = `${recording?.title ?? 'Lessons'} · ${pageTitle}`;
    if (!name || !recording) return root.replaceChildren(list(lessons, name));
    const captions = recording.steps.flatMap((it, step) => (it.caption ? [step] : []));
    root.replaceChildren();
    player = createPlayer(root, recording, {
      links: linksFrom(lessons, name),
      opening: captions[Math.min(caption, captions.length) - 1],
      onStep: (step) => keepInAddress(name, captions.filter((it) => it <= step).length),
    });
    // On a phone, a lesson needs the whole screen.
    root.scrollIntoView();
  }

  loadAll().catch(() => {}); // `show` tries again, and reports a failure
  return { show, hide };
}

/**
 * Adds no entry to the history, so that Back leaves the lesson.
 * @param {string} name
 * @param {number} caption
 * @returns {void}
 */
function keepInAddress(name, caption) {
  const lesson = `#lessons/${name}`;
  const hash = caption > 1 ? `${lesson}/${caption}` : lesson;
  // The player runs on for a moment after the user has followed a link.
  const isOpen = `${location.hash}/`.startsWith(`${lesson}/`);
  if (isOpen && hash !== location.hash) history.replaceState(null, '', hash);
}

/**
 * @param {Lesson[]} lessons
 * @param {string} [unknown] The name that was asked for, which is not a lesson's.
 * @returns {HTMLElement}
 */
function list(lessons, unknown) {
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
    'Each lesson is a run of the same Raft code that this cluster uses, with the messages and ' +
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
