// Line icons on a grid of 16 by 16, for a server's status and an event's topic.

import { svg } from '../shared/dom.js';

const CIRCLE = 'M8 1.8a6.2 6.2 0 1 0 0 12.4A6.2 6.2 0 0 0 8 1.8z';
const CROWN = 'M2.6 13 1.2 4.6 5.2 7.6 8 2.6l2.8 5 4-3L13.4 13z';
const FLAG = 'M3.5 14.5v-12h9.5l-2.2 3.2L13 9H3.5';
const PERSON = 'M8 2a2.7 2.7 0 1 0 0 5.4A2.7 2.7 0 0 0 8 2zM2.8 14a5.2 4.4 0 0 1 10.4 0z';

/** @type {Record<string, string>} */
const PATHS = {
  leader: CROWN,
  'old leader': `${CROWN}M1 15.5 15 1`,
  candidate: FLAG,
  'pre-candidate': FLAG,
  follower: PERSON,
  learner: 'M8 4.5Q6 3 1.5 3v9.5Q6 12.5 8 14q2-1.5 6.5-1.5V3Q10 3 8 4.5V14',
  'non-member': `${CIRCLE}M5 8h6`,
  paused: 'M4 3h2v10H4zM10 3h2v10h-2z',
  crashed: 'M3 3l10 10M13 3 3 13',
  starting: 'M8 1.5V8M4.5 3.8a5.6 5.6 0 1 0 7 0',
  stale: `${CIRCLE}M8 4.5V8l2.5 1.8`,
  unreachable: 'M4.8 5.2C4.8 1 11.4 1 11.4 5.2 11.4 7.8 8 7.6 8 10.5M8 13.8v.2',
  election: FLAG,
  replication: 'M2 5h11l-2.5-2.5M14 11H3l2.5 2.5',
  commit: 'M2.5 8.5l3.7 3.7 7.3-8',
  snapshot: 'M2 3h12v3H2zM3 6v7.5h10V6M6.5 9h3',
  membership: PERSON,
  read: 'M1 8c3.5-6 10.5-6 14 0-3.5 6-10.5 6-14 0zM8 6.5a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3z',
  client: 'M2.5 4l4 4-4 4M8.5 12.5h5',
  fault: 'M9.5 1.5 3 9.2h4.5l-1 5.3L13 6.8H8.5z',
  violation: 'M8 1.8 1 14h14zM8 6.3v3.4M8 11.8v.1',
};

/**
 * @param {string} name A status or a topic.
 * @returns {string} The data of an SVG path.
 */
export function iconPath(name) {
  return Object.hasOwn(PATHS, name) ? PATHS[name] : CIRCLE;
}

/**
 * An icon beside text that says the same.
 * @param {string} name
 * @returns {SVGSVGElement}
 */
export function createIcon(name) {
  const attributes = { class: 'board-icon', viewBox: '0 0 16 16', 'aria-hidden': 'true' };
  return svg('svg', attributes, svg('path', { d: iconPath(name) }));
}
