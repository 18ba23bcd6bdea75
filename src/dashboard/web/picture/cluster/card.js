// The card with the ring of servers, the links between them, and the messages on those links.

import { html, setAttributes, setText, svg } from '../../shared/dom.js';
import { onResize, reconcile, setVariables } from '../elements.js';
import { currentLeader, reachesMajority } from '../roles.js';
import { createLinks } from './links.js';
import { createMessageLegend, createMessages } from './messages.js';
import { layOutRing } from './ring.js';
import { createServer } from './server.js';

/** @import {Frame} from '../../shared/types.js' */

/**
 * @param {((id: number, element: Element) => void) | undefined} onServer
 * @param {((a: number, b: number) => void) | undefined} onLink
 */
export function createCluster(onServer, onLink) {
  const links = createLinks(onLink);
  const messages = createMessages(links.activate);
  const serverLayer = svg('g');
  const picture = svg('svg', { role: 'group', 'aria-label': 'Servers and links' },
    links.lines, messages.element, serverLayer, links.markers);
  const stage = html('div', { class: 'ring' }, picture);
  const summary = html('span', { class: 'ring-summary' });
  const element = html('section', { class: 'card board-cluster', 'aria-label': 'Cluster' },
    html('header', {}, html('h2', {}, 'Cluster'), summary, links.hint),
    stage, createMessageLegend());

  /** @type {Map<number, ReturnType<typeof createServer>>} */
  const views = new Map();
  /** @type {Frame} */
  let frame = { servers: [], links: [], messages: [] };
  /** @type {number | null} */
  let selected = null;
  let size = { width_rem: 36, height_rem: 28 };

  function draw() {
    const { servers } = frame;
    const ids = servers.map((server) => server.id);
    const { width, height, points } = layOutRing(ids.length, size.width_rem, size.height_rem);
    const places = new Map(ids.map((id, i) => [id, points[i]]));
    setAttributes(picture, { viewBox: `${-width / 2} ${-height / 2} ${width} ${height}` });
    // Captions shrink less than the ring, so that they stay readable.
    const shrinkage = width / (16 * size.width_rem);
    setVariables(picture, { enlarge: Math.min(Math.max(0.9 * shrinkage, 1), 1.25) });
    const labels = reconcile(serverLayer, views, ids, (id) => createServer(id, onServer))
      .flatMap((view, i) => view.update(servers[i], servers, points[i], ids[i] === selected));
    const taken = links.update(frame.links, places, labels);
    messages.update(frame.messages, places, taken);
    summarize(summary, frame);
  }

  onResize(stage, (width_rem, height_rem) => {
    size = { width_rem, height_rem };
    draw();
  });
  return {
    element,
    /** @param {Frame} next */
    render(next) {
      frame = next;
      draw();
    },
    /** @param {number | null} id */
    select(id) {
      selected = id;
      draw();
    },
    /** @param {boolean} isEnabled */
    setLinksEnabled(isEnabled) {
      links.setEnabled(isEnabled);
      draw();
    },
  };
}

/**
 * @param {HTMLElement} summary
 * @param {Frame} frame
 * @returns {void}
 */
function summarize(summary, frame) {
  const { servers } = frame;
  const leader = currentLeader(servers);
  const isUncertain = servers.some(({ condition }) => ['stale', 'unreachable'].includes(condition));
  const without = isUncertain ? 'No known leader' : 'No leader';
  const leads = leader !== null && reachesMajority(frame, leader);
  const claim = leads ? `leads term ${leader.term}` : 'cannot reach a majority';
  setText(summary, leader ? `n${leader.id} ${claim}` : without);
  setAttributes(summary, { 'data-leader': leads && leader.id, hidden: servers.length === 0 });
}
