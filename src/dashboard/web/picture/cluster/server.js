// One server on the ring: a disc with its role and term, its election timer, and a caption.

import { setAttributes, setText, svg } from '../../shared/dom.js';
import { onActivate, setVariables } from '../elements.js';
import { iconPath } from '../icons.js';
import { detailOf, statusOf } from '../roles.js';
import { termColor } from '../terms.js';
import { OUTER_RADIUS, SERVER_RADIUS, translate } from './ring.js';

/** @import {ServerView} from '../../shared/types.js' */
/** @import {Box, Point} from './ring.js' */

/** Clockwise, with a gap at the bottom for the term. */
const TIMER_ARC = 'M-40 40A56.5 56.5 0 1 1 40 40';
const LINE_HEIGHT = 18;
/** The width of a caption's character, at its largest. */
const CHARACTER_WIDTH = 9;
const NOTES_CHARACTERS_MAX = 26;

/**
 * @param {number} id
 * @param {((id: number, element: Element) => void) | undefined} onServer
 */
export function createServer(id, onServer) {
  const name = `n${id}`;
  const icon = svg('path', { class: 'ring-icon', transform: 'translate(-10 -39) scale(1.25)' });
  const role = svg('text', { class: 'ring-role', y: 20 });
  const remaining = svg('path', { class: 'ring-remaining', d: TIMER_ARC, pathLength: 100 });
  const timer = svg('g', { class: 'ring-timer' }, svg('path', { d: TIMER_ARC }), remaining);
  const termBox = svg('rect', { y: -11, height: 22, rx: 11 });
  const termText = svg('text');
  const term = svg('g', { class: 'ring-term', transform: 'translate(0 48)' }, termBox, termText);
  const [detail, notes] = ['ring-detail', 'ring-notes'].map((it) => svg('text', { class: it }));
  const element = svg('g',
    { class: 'ring-server', 'data-server': id, role: onServer ? 'button' : 'img' },
    svg('circle', { class: 'ring-halo', r: OUTER_RADIUS + 4 }),
    svg('circle', { class: 'ring-disc', r: SERVER_RADIUS }),
    svg('text', { class: 'ring-name', y: -2, 'font-size': Math.min(26, 120 / name.length) }, name),
    timer, icon, role, term, detail, notes);
  if (onServer) {
    setAttributes(element, { tabindex: 0 });
    onActivate(element, () => onServer(id, element));
  }

  /**
   * @param {ServerView} server
   * @param {ServerView[]} servers
   * @param {Point} point
   * @param {boolean} isSelected
   * @returns {Box[]} Its labels outside its disc.
   */
  function update(server, servers, point, isSelected) {
    const { state, condition } = server;
    const [status, details] = [statusOf(server, servers), detailOf(server, servers)];
    const termLabel = state ? `term ${state.term}` : '';
    const label = [name, status, termLabel, details.replace(/[●○]+ /, ''), ...server.notes];
    const allNotes = server.notes.join(' · ');
    const isCutShort = allNotes.length > NOTES_CHARACTERS_MAX;
    setAttributes(element, {
      transform: translate(point),
      'aria-label': label.filter(Boolean).join(', '),
      'data-status': status,
      'data-condition': condition,
      'data-role': condition === 'up' && state?.role,
      'data-term': state?.term,
      'data-selected': isSelected,
      'data-tip': [lastKnown(server), isCutShort && allNotes].filter(Boolean).join('\n') || null,
    });
    setVariables(element, { term: termColor(state?.term ?? 0) });
    setAttributes(icon, { d: iconPath(status) });
    setText(role, status);

    const termWidth = 16 + 7.6 * termLabel.length;
    setAttributes(term, { display: !state && 'none' });
    setAttributes(termBox, { x: -termWidth / 2, width: termWidth });
    setText(termText, termLabel);

    const percent = remainingPercent(server);
    setAttributes(timer, { display: percent === null && 'none' });
    setAttributes(remaining, { 'stroke-dasharray': `${percent ?? 0} 200` });

    const [detailY, notesY] = captionLines(point, Boolean(details && allNotes));
    setAttributes(detail, { y: detailY });
    setAttributes(notes, { y: notesY });
    setText(detail, details);
    setText(notes, isCutShort ? `${allNotes.slice(0, NOTES_CHARACTERS_MAX - 1)}…` : allNotes);

    /** @type {(y: number, width: number) => Box} */
    const box = (y, width) => ({ x: point.x, y: point.y + y, width, height: 22 });
    return [
      box(48, termWidth),
      box(detailY, CHARACTER_WIDTH * details.length),
      box(notesY, CHARACTER_WIDTH * Math.min(allNotes.length, NOTES_CHARACTERS_MAX)),
    ].filter((it) => it.width > 0);
  }

  return { element, update };
}

/**
 * @param {ServerView} server
 * @returns {string} Empty for a server that is up.
 */
function lastKnown({ condition, state }) {
  if (condition === 'up' || !state) return '';
  const vote = state.voted_for === null ? 'no vote' : `voted for n${state.voted_for}`;
  return `Last known: ${state.role} in term ${state.term}, ${vote}`;
}

/**
 * What is left of the election timeout, if the server has a timer and its value is known.
 * @param {ServerView} server
 * @returns {number | null}
 */
function remainingPercent({ condition, state }) {
  if (!state?.timer || (condition !== 'up' && condition !== 'paused')) return null;
  const elapsed = state.timer.elapsed_ticks / Math.max(state.timer.timeout_ticks, 1);
  return Math.round(Math.max(0, 1 - elapsed) * 400) / 4;
}

/**
 * The caption lies on the side that faces away from the links.
 * @param {Point} point
 * @param {boolean} hasTwoLines
 * @returns {[number, number]}
 */
function captionLines(point, hasTwoLines) {
  const [near, extra] = [OUTER_RADIUS + 13, hasTwoLines ? LINE_HEIGHT : 0];
  return point.y < 0 ? [-near, -near - extra] : [near, near + extra];
}
