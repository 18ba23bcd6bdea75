// The tab "Cluster": the teaching controls, the board, the selected server, and the console.

import { createConsole } from '../../panels/console.js';
import { createBoard } from '../../picture/board.js';
import { isCut } from '../../picture/roles.js';
import { html, setAttributes } from '../../shared/dom.js';
import { Commands } from '../commands.js';
import { createServerPanel } from './server-panel.js';
import { createToolbar } from './toolbar.js';

/** @import {Frame} from '../../shared/types.js' */
/** @import {Exchange} from '../commands.js' */
/** @import {ClusterModel} from '../model/cluster.js' */

/** Below this height, in rem, the board's cards do not fit above each other. */
const BOARD_HEIGHT_MIN = 30;

/**
 * @param {HTMLElement} container
 * @param {ClusterModel} model
 * @param {import('../net/connection.js').Connection} connection
 * @param {() => void} refresh Asks for a report at once.
 * @returns {{render: (frame: Frame, leader: number | null) => void}}
 */
export function createClusterView(container, model, connection, refresh) {
  /** @type {{id: number, opener: Element} | null} */
  let selected = null;
  let shownEvents = -1;
  const commands = new Commands(connection, (exchange) => {
    narrate(model, exchange);
    if (exchange.outcome !== 'waiting') refresh();
  });
  const toolbar = createToolbar(model, commands);
  const panel = createServerPanel(model, commands, close);
  const [stage, dock] = [html('div', { class: 'stage' }), html('div', { class: 'dock' })];
  container.append(toolbar.element, stage, panel.element, dock);
  const board = createBoard(stage, { onServer: select, onLink: toggleLink, onKeyFilter });
  const commandLine = createConsole(dock, connection);
  compactWhenLow(stage);
  container.addEventListener('keydown', ({ key, target }) => {
    if (key === 'Escape' && !dock.contains(/** @type {Node} */ (target))) close();
  });

  /** @type {(id: number, opener: Element) => void} */
  function select(id, opener) {
    if (selected?.id === id) return close();
    selected = { id, opener };
    board.select(id);
    // Until the panel is drawn, its buttons would act on the server that was selected before.
    const frame = model.frame(Date.now());
    const server = frame.servers.find((it) => it.id === id);
    if (server) panel.render(frame, server);
    panel.element.hidden = false;
    panel.element.focus();
  }

  function close() {
    const hadFocus = panel.element.contains(document.activeElement);
    if (hadFocus) /** @type {HTMLElement | undefined} */ (selected?.opener)?.focus();
    selected = null;
    board.select(null);
    panel.element.hidden = true;
  }

  /** @type {(a: number, b: number) => void} */
  function toggleLink(a, b) {
    void commands.fault(`${isCut(model.frame(Date.now()), a, b) ? 'CONNECT' : 'CUT'} ${a} ${b}`);
  }

  /** @type {(prefix: string) => void} */
  function onKeyFilter(prefix) {
    connection.keyPrefix = prefix;
    refresh();
  }

  return {
    render(frame, leader) {
      setAttributes(stage, { 'data-is-old': model.isLost });
      toolbar.render(leader);
      board.setLinksEnabled(model.isTeaching && !model.isLost);
      board.render(frame);
      commandLine.setServers(frame.servers, connection.relayId);
      if (shownEvents !== model.timeline.version) board.showEvents(model.timeline.events);
      shownEvents = model.timeline.version;
      const server = frame.servers.find(({ id }) => id === selected?.id);
      if (server) panel.render(frame, server);
      else if (selected) close();
    },
  };
}

/**
 * Puts a command into the timeline, beside its consequences. The servers narrate a fault's effect.
 * @param {ClusterModel} model
 * @param {Exchange} exchange
 * @returns {void}
 */
function narrate(model, { server, command, outcome, reply }) {
  if (outcome === 'done' && command.startsWith('FAULT')) return;
  const text = {
    waiting: `This page sends ${command} to n${server}.`,
    done: `n${server} replies to ${command}: ${reply}`,
    failed: `${command} at n${server} gets an error: ${reply}`,
  }[outcome];
  model.timeline.add({ server, topic: 'client', text, tag: null, section: null }, Date.now());
}

/**
 * @param {HTMLElement} stage
 * @returns {void}
 */
function compactWhenLow(stage) {
  new ResizeObserver(([{ contentRect }]) => {
    const rem = parseFloat(getComputedStyle(document.documentElement).fontSize);
    const isLow = contentRect.height > 0 && contentRect.height < BOARD_HEIGHT_MIN * rem;
    requestAnimationFrame(() => stage.classList.toggle('compact', isLow));
  }).observe(stage);
}
