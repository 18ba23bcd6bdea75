// The panel about the selected server: its condition, its own account (WHY), its variables and its
// memory.

import { highestLeader, isNoVoter, statusOf } from '../../picture/roles.js';
import { html, setAttributes, setText } from '../../shared/dom.js';
import { formatBytes, formatCount, formatDuration } from '../../shared/format.js';
import { PREDICATES, hasReport } from '../model/server.js';
import { placeOf } from '../net/addresses.js';
import { createServerFaults } from './server-faults.js';

/** @import {Frame, ServerState, ServerView} from '../../shared/types.js' */
/** @import {ClusterModel} from '../model/cluster.js' */

/** @type {[string, (state: ServerState) => string][]} */
const VARIABLES = [
  ['current_term', (it) => formatCount(it.term)],
  ['voted_for', (it) => (it.voted_for === null ? 'nobody' : `n${it.voted_for}`)],
  ['log', (it) => (it.last_index < it.first_index
    ? 'empty'
    : `${formatCount(it.first_index)} to ${formatCount(it.last_index)}`)],
  ['durable_index', (it) => formatCount(it.durable_index)],
  ['commit_index', (it) => formatCount(it.commit_index)],
  ['last_applied', (it) => formatCount(it.applied_index)],
  ['snapshot', (it) => (it.snapshot ? `up to ${formatCount(it.snapshot.index)}` : 'none')],
  ['voters', (it) => it.voters.map((id) => `n${id}`).join(', ')],
];

/**
 * @param {ClusterModel} model
 * @param {import('../commands.js').Commands} commands
 * @param {() => void} onClose
 * @returns {{element: HTMLElement, render: (frame: Frame, server: ServerView) => void}}
 */
export function createServerPanel(model, commands, onClose) {
  const [title, role] = [html('h2', { id: 'server-title' }), html('span', { class: 'muted' })];
  const close = html('button', { type: 'button', class: 'icon', 'aria-label': 'Close' }, '✕');
  close.addEventListener('click', onClose);
  const [trouble, faults] = [html('p', { class: 'server-trouble' }), createServerFaults(commands)];
  const [whyTitle, why] = [html('h3'), html('ul', { 'data-why': true })];
  const [values, client] = [VARIABLES.map(() => html('dd')), html('dd')];
  const [progress, memory] = [createProgress(), createMemory()];
  const details = html('div', { class: 'server-details' }, whyTitle, why, html('h3', {}, 'State'),
    html('dl', {},
      ...VARIABLES.flatMap(([name], position) => [html('dt', {}, name), values[position]]),
      html('dt', {}, 'client port'), client),
    progress.element, memory.element);
  const attributes = { class: 'card server-panel', tabindex: -1, hidden: true };
  const element = html('section', { ...attributes, 'aria-labelledby': title.id },
    html('header', {}, title, role, close), faults.element, trouble, details);

  return {
    element,
    render(frame, server) {
      const { id, condition, state, age_ms } = server;
      const record = model.server(id);
      const isUp = condition === 'up';
      setText(title, `Server n${id}`);
      setText(role, statusOf(server, frame.servers));
      setAttributes(trouble, { hidden: isUp });
      if (!isUp) setText(trouble, explain(server, frame, model));
      setAttributes(faults.element, { hidden: !model.isTeaching });
      faults.render(frame, server, record?.report?.faults);

      setAttributes(details, { hidden: !state });
      if (!state) return;
      VARIABLES.forEach(([, format], position) => setText(values[position], format(state)));
      progress.render(id, highestLeader(frame.servers));
      memory.render(record?.report?.pools ?? []);
      setText(client, record?.client ?? '');
      const age = formatDuration(Math.max(1000, Math.round(age_ms / 1000) * 1000));
      setText(whyTitle, isUp ? 'What it says (WHY)' : `What it said ${age} ago (WHY)`);
      setAttributes(whyTitle, { hidden: !hasReport(condition) });
      showLines(why, hasReport(condition) ? (record?.report?.why ?? []) : []);
    },
  };
}

/** The leader's variables for this server. Beside the panel, the logs have no space for them. */
function createProgress() {
  const [title, match, next] = [html('h3'), html('dd'), html('dd')];
  const element = html('div', { class: 'server-details', 'data-progress': true }, title,
    html('dl', {}, html('dt', {}, 'match_index'), match, html('dt', {}, 'next_index'), next));

  /** @type {(id: number, leader: ServerState | null) => void} */
  function render(id, leader) {
    const follower = leader?.followers.find((it) => it.id === id);
    setAttributes(element, { hidden: !follower });
    if (!leader || !follower) return;
    setText(title, `At the leader, n${leader.id}`);
    setText(match, formatCount(follower.match_index));
    setText(next, formatCount(follower.next_index));
  }

  return { element, render };
}

/** The use and the limit of each pool. It is closed at first, because a lesson does not need it. */
function createMemory() {
  const list = html('dl');
  const element = html('details', { 'data-memory': true }, html('summary', {}, 'Memory'), list);

  /** @type {(pools: import('../protocol.js').Pool[]) => void} */
  function render(pools) {
    setAttributes(element, { hidden: pools.length === 0 });
    if (list.children.length !== 2 * pools.length) {
      list.replaceChildren(...pools.flatMap(() => [html('dt'), html('dd')]));
    }
    pools.forEach(({ name, used_bytes, limit_bytes, when_full }, position) => {
      const value = list.children[2 * position + 1];
      setText(list.children[2 * position], name);
      setText(value, `${formatBytes(used_bytes)} of ${formatBytes(limit_bytes)}`);
      setAttributes(value, { title: `When full: ${when_full}` });
    });
  }

  return { element, render };
}

/**
 * What is wrong with a server that is not up, and what to do about it.
 * @param {ServerView} server
 * @param {Frame} frame
 * @param {ClusterModel} model
 * @returns {string}
 */
function explain({ id, condition, state }, frame, model) {
  if (model.isLost) return `No server answers this page, so nothing is known about n${id}.`;
  const record = model.server(id);
  const problem = record?.condition === condition ? record.problem : null;
  if (condition === 'crashed') return `n${id} has crashed. A restart recovers it from its disk.`;
  if (condition === 'paused') return `n${id} is paused. It notices nothing until it resumes.`;
  const fact = `n${id} ${PREDICATES[condition]}${problem ? `: ${problem}` : ''}.`;
  if (condition !== 'unreachable') return fact;
  if (problem?.includes('timed out')) {
    return `${fact} Its host or the network may be down. After SIGSTOP, send it SIGCONT.`;
  }
  if (!problem?.includes('refused')) return fact;
  if (!state && isNoVoter(id, frame.servers)) {
    return `${fact} It is not a voter. To start it as a new server, run ` +
      `“raft-server serve --join --config FILE --id ${placeOf(id)}” on its host.`;
  }
  return `${fact} This page cannot start a process that has ended. On its host, run ` +
    `“raft-server serve --config FILE --id ${placeOf(id)}”; run_cluster.sh prints the exact line.`;
}

/**
 * @param {HTMLElement} list
 * @param {string[]} lines
 * @returns {void}
 */
function showLines(list, lines) {
  while (list.children.length > lines.length) list.lastElementChild?.remove();
  while (list.children.length < lines.length) list.append(html('li'));
  lines.forEach((line, position) => setText(list.children[position], line));
}
