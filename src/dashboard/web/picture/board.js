// The picture of a cluster: its servers and messages, their logs and keys, and a timeline.

import { html, setText } from '../shared/dom.js';
import { createCluster } from './cluster/card.js';
import { createKeys } from './keys.js';
import { createLogs } from './logs/card.js';
import { currentLeader } from './roles.js';
import { createTimeline } from './timeline/card.js';
import { createTooltip } from './tooltip.js';

/** @import {Frame, TimelineEvent} from '../shared/types.js' */

/**
 * @typedef {object} Handlers
 * @property {(id: number, element: Element) => void} [onServer]
 * @property {(a: number, b: number) => void} [onLink] `a` is the smaller id.
 * @property {(key: string) => void} [onEvent]
 * @property {(prefix: string) => void} [onKeyFilter] Asks for the keys with this `prefix`, in hex.
 * @property {boolean} [isReplay] Frames are exact instants, and come in any order.
 */

/**
 * @typedef {object} Board
 * @property {(frame: Frame) => void} render Cheap enough for every animation frame.
 * @property {(events: TimelineEvent[], currentKey?: string) => void} showEvents Oldest first.
 *   Events after `currentKey` are dimmed, and all of them if no event has that key.
 * @property {(id: number | null) => void} select
 * @property {(isEnabled: boolean) => void} setLinksEnabled
 */

/**
 * Fills `container`, which must have a height. Its class `compact` puts the cards in one row.
 * @param {HTMLElement} container
 * @param {Handlers} [handlers]
 * @returns {Board}
 */
export function createBoard(container, handlers = {}) {
  const cluster = createCluster(handlers.onServer, handlers.onLink);
  const logs = createLogs(handlers.isReplay ?? false);
  const keys = createKeys(handlers.onKeyFilter);
  const timeline = createTimeline(handlers.onEvent);
  const announcer = html('p', { class: 'visually-hidden', 'aria-live': 'polite' });
  const board = html('div', { class: 'board' },
    cluster.element, logs.element, keys.element, timeline.element, announcer);
  const tooltip = createTooltip(board);
  container.append(board);

  return {
    render(frame) {
      cluster.render(frame);
      logs.render(frame.servers);
      keys.render(frame.servers);
      timeline.setServers(frame.servers.map((server) => server.id));
      tooltip.refresh();
      const leader = currentLeader(frame.servers);
      if (leader) setText(announcer, `n${leader.id} is the leader of term ${leader.term}.`);
      else if (announcer.textContent) setText(announcer, 'No server is known to be the leader.');
    },
    showEvents: timeline.show,
    select(id) {
      cluster.select(id);
      logs.select(id);
    },
    setLinksEnabled: cluster.setLinksEnabled,
  };
}
