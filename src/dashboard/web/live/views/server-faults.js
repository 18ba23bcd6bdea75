// The teaching controls for one server.

import { isCut } from '../../picture/roles.js';
import { html } from '../../shared/dom.js';
import { formatDuration } from '../../shared/format.js';
import { WRITE } from '../commands.js';
import { hasReport } from '../model/server.js';
import { createAction, createChoice } from './controls.js';

/** @import {Frame, ServerView} from '../../shared/types.js' */
/** @import {Commands} from '../commands.js' */
/** @import {FaultState} from '../protocol.js' */
/** @import {Action} from './controls.js' */

const ACTIONS = /** @type {const} */ (['isolate', 'pause', 'crash', 'step-down', 'write-here']);

/** @type {{label: string, word: string, field: 'disk_ms' | 'delay_ms' | 'drop_percent'}[]} */
const LEVELS = [
  { label: 'Slow its disk', word: 'DISK', field: 'disk_ms' },
  { label: 'Delay messages to it', word: 'DELAY', field: 'delay_ms' },
  { label: 'Drop messages to it', word: 'DROP', field: 'drop_percent' },
];

/**
 * @param {Commands} commands
 * @returns {{element: HTMLElement,
 *   render: (frame: Frame, server: ServerView, faults: FaultState | undefined) => void}}
 */
export function createServerFaults(commands) {
  let id = 0;
  const buttons = ACTIONS.map((name) => createAction(name));
  const choices = LEVELS.map(({ label, word }) => {
    const values = word === 'DROP' ? [0, 20, 50, 90] : [0, 50, 200, 1000];
    const format = (/** @type {number} */ value) => {
      if (value === 0) return 'Off';
      return word === 'DROP' ? `${value}%` : formatDuration(value);
    };
    return createChoice(label, values, format, (it) => commands.fault(`ON ${id} ${word} ${it}`));
  });
  return {
    element: html('div', { class: 'server-faults' },
      html('div', { class: 'server-actions' }, ...buttons.map(({ element }) => element)),
      ...choices.map(({ element }) => element)),
    render(frame, server, faults) {
      id = server.id;
      const actions = actionsFor(frame, server, commands);
      ACTIONS.forEach((name, position) => buttons[position].set(actions[name]));
      const isRunning = hasReport(server.condition);
      LEVELS.forEach(({ field }, position) => {
        choices[position].set(faults && isRunning ? [faults[field]] : [], isRunning);
      });
    },
  };
}

/**
 * @param {Frame} frame
 * @param {ServerView} server
 * @param {Commands} commands
 * @returns {Record<typeof ACTIONS[number], Action>}
 */
function actionsFor(frame, { id, condition, state }, commands) {
  const isRunning = hasReport(condition);
  const others = frame.servers.filter((it) => it.id !== id && hasReport(it.condition));
  const isIsolated = others.length > 0 && others.every((it) => isCut(frame, id, it.id));
  /** @type {(label: string, words: string, isEnabled: boolean) => Action} */
  const fault = (label, words, isEnabled) =>
    ({ label, title: `FAULT ${words}`, run: isEnabled && (() => commands.fault(words)) });
  /** @type {(label: string, command: string, isEnabled: boolean) => Action} */
  const send = (label, command, isEnabled) =>
    ({ label, title: command, run: isEnabled && (() => commands.send(id, command)) });
  return {
    isolate: isIsolated
      ? fault('Reconnect', `RECONNECT ${id}`, true)
      : fault('Isolate', `ISOLATE ${id}`, isRunning && others.length > 0),
    pause: condition === 'paused'
      ? fault('Resume', `RESUME ${id}`, true)
      : fault('Pause', `ON ${id} PAUSE`, isRunning),
    crash: condition === 'crashed'
      ? fault('Restart', `RESTART ${id}`, true)
      : { ...fault('Crash', `CRASH ${id}`, true), run: isRunning && (() => commands.crash(id)) },
    'step-down': send('Step down', 'RAFT STEPDOWN', condition === 'up' && state?.role === 'leader'),
    'write-here': send('Write here', WRITE, condition === 'up'),
  };
}
