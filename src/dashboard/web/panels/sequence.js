// Draws EXPLAIN as a sequence diagram: a lane for each participant, and a row for each step.
// The rows are an ordered list of sentences, so the diagram can also be read without its arrows.

import { html } from '../shared/dom.js';
import { formatDuration } from '../shared/format.js';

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
      const summary = reply.items?.[0]?.text?.replace(/:$/, '.');
      const note = 'EXPLAIN did not execute the command. The times are from earlier requests.';
      element.style.setProperty('--lanes', String(diagram.participants.length));
      element.replaceChildren(html('div', { class: 'sequence-body' },
        html('header', {},
          html('div', {},
            html('h2', { id: 'sequence-title' }, command),
            html('p', {}, summary, ' ', html('span', { class: 'muted' }, note))),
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
  const arrows = pairs.map(([start, end]) =>
    span(html('div', { class: 'sequence-arrow', 'data-leftward': end < start }), start, end));
  // One label serves all arrows. It goes on the shortest, where no lifeline crosses it.
  const [shortest] = pairs.sort(([a, b], [c, d]) => Math.abs(a - b) - Math.abs(c - d));
  const caption = shortest && span(
    html('div', { class: 'sequence-label' }, html('span', {}, label)),
    shortest[0], shortest[0] + Math.sign(shortest[1] - shortest[0]));
  return html('li', { class: 'sequence-row', 'data-step': label },
    html('p', {}, text, step.measure && html('small', {}, describeMeasure(step))),
    html('div', { class: 'sequence-lanes' }, ...cells, ...arrows, caption));
}

/**
 * Stretches an element from the lifeline of one lane to that of another.
 * @param {HTMLElement} element
 * @param {number} start
 * @param {number} end
 * @returns {HTMLElement}
 */
function span(element, start, end) {
  element.style.setProperty('--first', String(Math.min(start, end)));
  element.style.setProperty('--count', String(Math.abs(end - start)));
  return element;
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
