// The console: sends commands to a chosen server, and shows their replies. EXPLAIN opens a diagram.

import { html, setAttributes, setText } from '../shared/dom.js';
import { formatDuration } from '../shared/format.js';
import { History } from './console-history.js';
import { replyLines, shorten, summaryOf, withoutSecrets } from './console-text.js';
import { createSequenceDialog } from './sequence.js';

/** @import {Condition, ServerView} from '../shared/types.js' */
/** @import {Reply} from './console-text.js' */
/** @import {Diagram} from './sequence.js' */

/**
 * The answer of `api/command` and `api/explain`.
 * @typedef {object} Result
 * @property {Reply} reply The last reply.
 * @property {Reply[]} [replies] All replies, if there are several.
 * @property {number} elapsed_us As the server has measured it.
 * @property {number} [database] The one that the commands have selected, if any.
 * @property {Diagram} [diagram]
 */

/** @typedef {{post: (server: number, path: string, body: object) => Promise<unknown>}} Api */

const EXAMPLES = ['SET color blue', 'GET color', 'EXPLAIN SET color red', 'WHY', 'HELP'];
const ROWS_MAX = 100;
const INPUT_ROWS_MAX = 6;

/** A browser opens six connections to a server. The picture and the teaching controls need two. */
const PENDING_MAX = 4;

/** FAULT does not wait, and may be what the others are waiting for. */
const FAULT = /^FAULT\b[^\n]*$/i;
const SELECT = /^\W*SELECT\b/im;

/** @type {Condition[]} */
const DOWN = ['crashed', 'starting', 'unreachable'];

/**
 * @param {HTMLElement} container
 * @param {Api} api
 * @returns {{setServers: (servers: ServerView[], relayId: number) => void}}
 */
export function createConsole(container, api) {
  const log = html('div', {
    class: 'console-log', role: 'log', 'aria-label': 'Replies', tabindex: 0, hidden: true,
  });
  const chooser = html('select', { 'aria-label': 'Server for the console' });
  const selected = html('span', { class: 'badge', role: 'status', title: 'SELECT changes it.' });
  /** Until the user chooses a server, the console uses the page's. @type {number | null} */
  let chosen = null;
  let [database, isSelecting] = [0, false];
  chooser.addEventListener('change', () => (chosen = Number(chooser.value)));
  const prompt = createPrompt(send);
  const examples = html('div',
    { class: 'console-examples', role: 'group', 'aria-label': 'Examples' },
    html('span', { class: 'muted' }, 'Try'),
    ...EXAMPLES.map((example) => button(example, () => prompt.fill(example))));
  const clear = button('Clear', () => {
    log.querySelectorAll('.console-row:not([aria-busy])').forEach((row) => row.remove());
    showLog();
    prompt.input.focus();
  });
  const expand = button('Expand', () => {
    expand.ariaPressed = String(log.toggleAttribute('data-expanded'));
  });
  expand.ariaPressed = 'false';
  const dialog = createSequenceDialog();
  container.append(html('section', { class: 'card console', 'aria-label': 'Console' }, log,
    html('div', { class: 'console-prompt' },
      html('h2', {}, 'Console'), chooser, selected, prompt.input,
      button('Send', prompt.submit), expand, clear, examples),
    dialog.element));
  showLog();
  setText(selected, 'db 0');

  function showLog() {
    examples.hidden = log.childElementCount > 0;
    log.hidden = expand.hidden = clear.hidden = !examples.hidden;
  }

  /** @type {(command: string) => Promise<void>} */
  async function send(command) {
    const server = Number(chooser.value);
    const pending = log.querySelectorAll(`[aria-busy][data-server="${server}"]`).length;
    const row = createRow(server, database, command);
    log.append(row.element);
    const done = [...log.querySelectorAll('.console-row:not([aria-busy])')];
    done.slice(0, -ROWS_MAX).forEach((old) => old.remove());
    showLog();
    log.scrollTop = log.scrollHeight;
    const result = await request(server, command, pending);
    const wasAtEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 8;
    const { diagram, reply } = result;
    const open = diagram && (() => dialog.show(shorten(withoutSecrets(command)), reply, diagram));
    row.finish(result, open);
    // The start of a long reply matters more than its end.
    if (wasAtEnd) log.scrollTop = row.element.offsetTop;
    if (container.isConnected) open?.(); // the user may have been logged out meanwhile
  }

  /**
   * Never rejects: a failure becomes an error reply.
   * @param {number} server
   * @param {string} command
   * @param {number} pending The commands that already wait for this server.
   * @returns {Promise<Result>}
   */
  async function request(server, command, pending) {
    /** @type {(text: string) => Result} */
    const failure = (text) => ({ reply: { type: 'error', text }, elapsed_us: 0 });
    if (!server) return failure('No server is known yet. Nothing was sent.');
    const [isFault, selects] = [FAULT.test(command), SELECT.test(command)];
    if (isSelecting && !isFault) return failure('SELECT has no reply yet. Nothing was sent.');
    if (pending >= PENDING_MAX && !isFault) {
      return failure(`${pending} commands are waiting for n${server}. Nothing was sent.`);
    }
    const path = /^EXPLAIN\b[^\n]*$/i.test(command) ? 'api/explain' : 'api/command';
    const suffix = selects || (database > 0 && !isFault) ? `/${database}` : '';
    if (selects) isSelecting = true;
    try {
      const result = /** @type {Result} */ (await api.post(server, path + suffix, { command }));
      database = result.database ?? database;
      setText(selected, `db ${database}`);
      return result;
    } catch (error) {
      return failure(error instanceof Error ? error.message : String(error));
    } finally {
      if (selects) isSelecting = false;
    }
  }

  return {
    setServers(servers, relayId) {
      if (chooser.length !== servers.length) {
        chooser.replaceChildren(...servers.map(() => html('option')));
      }
      servers.forEach(({ id, condition }, position) => {
        const option = chooser.options[position];
        setAttributes(option, { value: id, disabled: DOWN.includes(condition) });
        setText(option, condition === 'up' ? `n${id}` : `n${id} (${condition})`);
      });
      if (!servers.some((it) => it.id === chosen && !DOWN.includes(it.condition))) chosen = null;
      const value = String(chosen ?? relayId);
      if (chooser.value !== value) chooser.value = value;
    },
  };
}

/**
 * Enter sends, Shift+Enter adds a line, and the arrow keys go through the history.
 * @param {(command: string) => unknown} send
 * @returns {{input: HTMLTextAreaElement, submit: () => void, fill: (text: string) => void}}
 */
function createPrompt(send) {
  const history = new History();
  const input = html('textarea', {
    'aria-label': 'Command', placeholder: 'Type a command. Shift+Enter adds a line.', rows: 1,
    wrap: 'off', spellcheck: 'false', autocomplete: 'off', autocapitalize: 'off',
    autocorrect: 'off',
  });
  const resize = () => (input.rows = input.value.split('\n', INPUT_ROWS_MAX).length);

  /** @type {(text: string) => void} */
  function fill(text) {
    input.value = text;
    resize();
    input.focus();
  }

  function submit() {
    const command = input.value.trim();
    fill('');
    if (!command) return;
    history.add(withoutSecrets(command) === command ? command : null);
    send(command);
  }

  input.addEventListener('input', resize);
  input.addEventListener('keydown', (event) => {
    const { value, selectionStart, selectionEnd } = input;
    if (event.shiftKey || event.isComposing) return;
    if (event.key === 'Enter') {
      submit();
    } else if (event.key === 'ArrowUp' && !value.slice(0, selectionStart).includes('\n')) {
      fill(history.step(-1, value));
    } else if (event.key === 'ArrowDown' && !value.slice(selectionEnd).includes('\n')) {
      fill(history.step(1, value));
    } else {
      return;
    }
    event.preventDefault();
  });
  return { input, submit, fill };
}

/**
 * A command that waits for its reply.
 * @param {number} server
 * @param {number} database
 * @param {string} command
 * @returns {{element: HTMLElement, finish: (result: Result, openDiagram?: () => void) => void}}
 */
function createRow(server, database, command) {
  const replies = html('div', { class: 'console-replies' },
    html('pre', { class: 'muted' }, 'waiting…'));
  const elapsed = html('span', { class: 'console-elapsed muted' });
  const attributes = { class: 'console-row', 'data-server': server, 'aria-busy': 'true' };
  const element = html('div', attributes,
    html('span', { class: 'badge' }, server ? `n${server}` : '–', database > 0 && `[${database}]`),
    html('pre', { class: 'console-command' }, shorten(withoutSecrets(command))), replies, elapsed);
  return {
    element,
    finish(result, openDiagram) {
      replies.replaceChildren(...(openDiagram
        ? [html('pre', {}, summaryOf(result.reply)), button('Show the diagram', openDiagram)]
        : groupByOutcome(result.replies ?? [result.reply])));
      if (result.elapsed_us > 0) setText(elapsed, formatDuration(result.elapsed_us / 1000));
      setAttributes(element, { 'aria-busy': null });
    },
  };
}

/**
 * One block for each run of errors, and for each run of other replies.
 * @param {Reply[]} replies
 * @returns {HTMLElement[]}
 */
function groupByOutcome(replies) {
  /** @type {{isError: boolean, texts: string[]}[]} */
  const runs = [];
  for (const reply of replies) {
    const isError = reply.type === 'error';
    if (runs.at(-1)?.isError !== isError) runs.push({ isError, texts: [] });
    runs.at(-1)?.texts.push((isError ? '(error) ' : '') + replyLines(reply).join('\n'));
  }
  return runs.map((run) =>
    html('pre', { 'data-error': run.isError }, shorten(run.texts.join('\n'))));
}

/**
 * @param {string} text
 * @param {() => void} onClick
 * @returns {HTMLButtonElement}
 */
function button(text, onClick) {
  const element = html('button', { type: 'button' }, text);
  element.addEventListener('click', onClick);
  return element;
}
