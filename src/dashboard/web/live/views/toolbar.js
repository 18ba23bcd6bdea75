// The teaching controls for the whole cluster, and the last command with its reply.

import { html, setAttributes, setText } from '../../shared/dom.js';
import { WRITE } from '../commands.js';
import { createAction, createChoice } from './controls.js';

/** @typedef {import('../model/cluster.js').ClusterModel} ClusterModel */

const SLOW_FACTORS = [1, 5, 20, 50, 100];
const HINT = 'Click a link to cut it, or a server to pause or crash it. Each command appears here.';
const ADVICE = 'NOLEADER. A cut-off leader soon steps down: turn on slow motion, then isolate it.';

/**
 * @param {ClusterModel} model
 * @param {import('../commands.js').Commands} commands
 * @returns {{element: HTMLElement, render: (leader: number | null) => void}}
 */
export function createToolbar(model, commands) {
  const [write, heal] = [createAction('write', 'primary'), createAction('heal')];
  const slow = createChoice('Slow motion', SLOW_FACTORS,
    (factor) => (factor === 1 ? 'Off' : `${factor}×`),
    (factor) => commands.fault(`SLOW ${factor}`));
  const [prompt, command, reply] = [html('span', { class: 'muted' }), html('code'), html('span')];
  const exchange = html('output', { class: 'exchange', 'data-exchange': true },
    prompt, command, reply);
  const controls = html('div', { class: 'toolbar', role: 'group', 'aria-label': 'Teaching' },
    write.element, heal.element, slow.element, exchange);
  const notice = html('p', { class: 'teaching-off muted', hidden: true },
    'To cut links, crash servers and watch in slow motion, start the cluster with ',
    html('code', {}, '--teaching'), ', or set ', html('code', {}, '[teaching] faults = true'),
    ' in cluster.toml.');

  return {
    element: html('div', {}, controls, notice),
    render(leader) {
      setAttributes(controls, { hidden: !model.isTeaching });
      setAttributes(notice, { hidden: model.isTeaching || model.servers.length === 0 });
      const isEnabled = !model.isLost;
      write.set({
        label: 'Write',
        title: `Sends ${WRITE} to the leader`,
        run: isEnabled && (() => commands.write(leader)),
      });
      heal.set({
        label: 'Heal',
        title: 'Ends every fault except slow motion',
        run: isEnabled && (() => commands.fault('HEAL')),
      });
      slow.set(model.slowFactors, isEnabled);

      const { last } = commands;
      const isTooLate = last?.command === WRITE && last.reply.startsWith('NOLEADER')
        && model.slowFactors.includes(1);
      const outcome = isTooLate ? ADVICE : last?.reply;
      const text = last?.outcome === 'waiting' ? 'waiting for the reply…' : outcome;
      setText(prompt, last ? `n${last.server} ›` : isEnabled ? HINT : '');
      setText(command, last?.command ?? '');
      setText(reply, last ? `${last.outcome === 'failed' ? '✕' : '→'} ${text}` : '');
      setAttributes(exchange, { 'data-outcome': last?.outcome, title: text });
    },
  };
}
