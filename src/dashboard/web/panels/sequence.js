// Draws EXPLAIN as a sequence diagram: a lane for each participant, and a row for each step.
// The rows are an ordered list of sentences, so the diagram can also be read without its arrows.

import { html } from '../shared/dom.js';
import { formatDuration } from '../shared/format.js';
import { summaryOf } from './console-text.js';

/** @import {Reply} from './console-text.js' */

/**
 * The `diagram` of `POST /api/explain`. `node/dashboard/diagram.rs` produces it.
 * @typedef {{participants: Participant[], steps: Step[]}} Diagram
 */

/**
 * @typedef {object} Participant
 * @property {number} id A server's id, or 0 for the client.
 * @property {'client' | 'leader' | 'follower' | 'learner' | 'voter'} role
 * @property {boolean} is_reachable As far as the explaining server knows.
 */

/**
 * Messages from each of `from` to each of `to`. Without `to`, something that each of `from` does.
 * @typedef {object} Step
 * @property {number[]} from
 * @property {number[]} to
 * @property {string} label
 * @property {string} text
 * @property {string | null} measure What `times` are.
 * @property {Time[]} times
 */

/** @typedef {{participant: number, duration_us: number | null, age_ms: number | null}} Time */

/** A measurement that is older than this is shown with its age. */
const RECENT_MS = 10_000;

/** The distance between two arrows of a step, and the most between its first and its last. */
const [ARROW_SPACING_REM, ARROW_SPREAD_REM] = [0.6, 1];

/**
 * @returns {{element: HTMLElement, show: (command: string, reply: Reply, it: Diagram) => void}}
 */
export function createSequenceDialog() {
  const element = html('dialog', { class: 'sequence', 'aria-labelledby': 'sequence-title' });
  const close = html('button', { type: 'button', autofocus: true }, 'Close');
  close.addEventListener('click', () => element.close());
  element.addEventListener('click', ({ target }) => target === element && element.close());
  return {
    element,
    show(command, reply, diagram) {
      // The user has left the tab before the reply, and an invisible dialog would block the page.
      if (element.parentElement?.closest('[hidden]')) return;
      const note = 'EXPLAIN did not execute the command. The times come from other requests.';
      element.style.setProperty('--lanes', String(diagram.participants.length));
      element.replaceChildren(html('div', { class: 'sequence-body' },
        html('header', {},
          html('div', {},
            html('h2', { id: 'sequence-title' }, command),
            html('p', {}, summaryOf(reply), ' ', html('span', { class: 'muted' }, note))),
          close),
        draw(diagram)));
      if (!element.open) element.showModal();
      close.focus();
    },
  };
}

/**
 * @param {Diagram} diagram
 * @returns {HTMLElement}
 */
function draw({ participants, steps }) {
  const heads = participants.map(({ id, role, is_reachable }) =>
    html('div', { class: 'sequence-head', 'data-role': role, 'data-unreachable': !is_reachable },
      html('strong', {}, nameOf(id)),
      id > 0 && html('span', {}, is_reachable ? role : 'unreachable')));
  return html('div',
    { class: 'sequence-diagram', tabindex: 0, role: 'group', 'aria-label': 'Steps' },
    html('div', { class: 'sequence-row' }, html('span'),
      html('div', { class: 'sequence-lanes' }, ...heads)),
    html('ol', {}, ...steps.map((step) => drawStep(step, participants))));
}

/**
 * @param {Step} step
 * @param {Participant[]} participants
 * @returns {HTMLElement}
 */
function drawStep(step, participants) {
  const { from, to, label, text, times } = step;
  const cells = participants.map(({ id, is_reachable }) => {
    const time = times.find(({ participant }) => participant === id);
    const shown = time && drawTime(time);
    const acts = to.length === 0 && from.includes(id);
    return html('div', { class: 'sequence-cell', 'data-unreachable': !is_reachable },
      acts ? html('div', { class: 'sequence-action' }, label, shown) : shown);
  });
  const lane = (/** @type {number} */ id) => participants.findIndex((it) => it.id === id);
  const pairs = from.flatMap((sender) => to.map((receiver) => [lane(sender), lane(receiver)]));
  return html('li', { class: 'sequence-row', 'data-step': label },
    html('p', {}, text, step.measure && html('small', {}, describeMeasure(step))),
    html('div', { class: 'sequence-lanes' }, ...cells, ...drawArrows(pairs, label)));
}

/**
 * Longer arrows lie above shorter ones, so that they do not look like one chain of messages.
 * @param {number[][]} pairs The lanes at which each arrow starts and ends.
 * @param {string} label
 * @returns {HTMLElement[]}
 */
function drawArrows(pairs, label) {
  if (pairs.length === 0) return [];
  const length = (/** @type {number[]} */ [start, end]) => Math.abs(end - start);
  const lengths = [...new Set(pairs.map(length))].sort((a, b) => a - b);
  const spacingRem = Math.min(ARROW_SPACING_REM, ARROW_SPREAD_REM / (lengths.length - 1));
  /** @type {(element: HTMLElement, pair: number[], level: number) => HTMLElement} */
  const place = (element, pair, level) => {
    element.style.setProperty('--first', String(Math.min(...pair)));
    element.style.setProperty('--count', String(length(pair)));
    element.style.setProperty('--rise', `${level * spacingRem}rem`);
    return element;
  };
  const arrows = pairs.map((pair) => {
    const arrow = html('div', { class: 'sequence-arrow', 'data-leftward': pair[1] < pair[0] });
    return place(arrow, pair, lengths.indexOf(length(pair)));
  });
  // One label serves all arrows. It spans one gap, so that no lifeline crosses it.
  const [start, end] = pairs.reduce((best, pair) => (length(pair) > length(best) ? pair : best));
  const caption = html('div', { class: 'sequence-label' }, html('span', {}, label));
  return [...arrows, place(caption, [start, start + Math.sign(end - start)], lengths.length - 1)];
}

/**
 * @param {Time} time
 * @returns {HTMLElement}
 */
function drawTime({ participant, duration_us }) {
  return html('span', { class: 'sequence-time', 'data-duration-us': duration_us },
    html('span', { class: 'visually-hidden' }, ` ${nameOf(participant)}: `),
    duration_us === null ? 'not measured yet' : formatDuration(duration_us / 1000));
}

/**
 * @param {Step} step
 * @returns {string}
 */
function describeMeasure({ measure, times }) {
  const ageMs = Math.max(...times.map(({ age_ms }) => age_ms ?? 0));
  return `Time: ${measure}${ageMs > RECENT_MS ? `, ${formatDuration(ageMs)} ago` : ''}`;
}

/** @type {(id: number) => string} */
const nameOf = (id) => (id > 0 ? `n${id}` : 'Client');
