// The console: sends commands to a chosen server, and shows their replies. EXPLAIN opens a diagram.

import { html, setAttributes, setText } from '../shared/dom.js';
import { formatDuration } from '../shared/format.js';
import { History } from './console-history.js';
import { replyLines, shorten, summaryOf, withoutSecrets } from './console-text.js';
import { createSequenceDialog } from './sequence.js';

/** @import {Reply} from './console-text.js' */
/** @import {Diagram} from './sequence.js' */

/**
 * The answer of `api/command` and `api/explain`.
 * @typedef {object} Result
 * @property {Reply} reply The last reply.
 * @property {Reply[]} [replies] All replies, if there are several.
 * @property {number} elapsed_us As the server has measured it.
 * @property {Diagram} [diagram]
 */

/** @typedef {{post: (server: number, path: string, body: object) => Promise<unknown>}} Api */

const EXAMPLES = ['SET color blue', 'GET color', 'EXPLAIN SET color red', 'WHY', 'HELP'];
const ROWS_MAX = 100;
const INPUT_ROWS_MAX = 6;

/** A browser opens six connections to a server. The picture and the teaching controls need two. */
const PENDING_MAX = 4;

/**
 * @param {HTMLElement} container
 * @param {Api} api
 * @returns {{setServers: (ids: number[]) => void}}
 */
export function createConsole(container, api) {
  const log = html('div', {
    class: 'console-log', role: 'log', 'aria-label': 'Replies', tabindex: 0, hidden: true,
  });
  const chooser = html('select', { 'aria-label': 'Server for the console' });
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
      html('h2', {}, 'Console'), chooser, prompt.input, button('Send', prompt.submit),
      expand, clear, examples),
    dialog.element));
  showLog();

  function showLog() {
    examples.hidden = log.childElementCount > 0;
    log.hidden = expand.hidden = clear.hidden = !examples.hidden;
  }

  /** @type {(command: string) => Promise<void>} */
  async function send(command) {
    const server = Number(chooser.value);
    const pending = log.querySelectorAll(`[aria-busy][data-server="${server}"]`).length;
    const row = createRow(server, command);
    log.append(row.element);
    const done = [...log.querySelectorAll('.console-row:not([aria-busy])')];
    done.slice(0, -ROWS_MAX).forEach((old) => old.remove());
    showLog();
    log.scrollTop = log.scrollHeight;
    const result = await request(api, server, command, pending);
    const wasAtEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 8;
    const { diagram, reply } = result;
    const open = diagram && (() => dialog.show(shorten(withoutSecrets(command)), reply, diagram));
    row.finish(result, open);
    // The start of a long reply matters more than its end.
    if (wasAtEnd) log.scrollTop = row.element.offsetTop;
    open?.();
  }

  return {
    setServers(ids) {
      if (ids.join() === [...chooser.options].map(({ value }) => value).join()) return;
      const chosen = Number(chooser.value);
      chooser.replaceChildren(...ids.map((id) => html('option', { value: id }, `n${id}`)));
      if (ids.includes(chosen)) chooser.value = String(chosen);
    },
  };
}

/**
 * Never rejects: a failure becomes an error reply.
 * @param {Api} api
 * @param {number} server
 * @param {string} command
 * @param {number} pending The commands that already wait for this server.
 * @returns {Promise<Result>}
 */
async function request(api, server, command, pending) {
  /** @type {(text: string) => Result} */
  const failure = (text) => ({ reply: { type: 'error', text }, elapsed_us: 0 });
  if (!server) return failure('No server is known yet. Nothing was sent.');
  // FAULT does not wait, and may be what the others are waiting for.
  if (pending >= PENDING_MAX && !/^FAULT\b[^\n]*$/i.test(command)) {
    return failure(`${pending} commands are waiting for n${server}. Nothing was sent.`);
  }
  const path = /^EXPLAIN\b[^\n]*$/i.test(command) ? 'api/explain' : 'api/command';
  try {
    return /** @type {Result} */ (await api.post(server, path, { command }));
  } catch (error) {
    return failure(error instanceof Error ? error.message : String(error));
  }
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
 * @param {string} command
 * @returns {{element: HTMLElement, finish: (result: Result, openDiagram?: () => void) => void}}
 */
function createRow(server, command) {
  const replies = html('div', { class: 'console-replies' },
    html('pre', { class: 'muted' }, 'waiting…'));
  const elapsed = html('span', { class: 'console-elapsed muted' });
  const attributes = { class: 'console-row', 'data-server': server, 'aria-busy': 'true' };
  const element = html('div', attributes,
    html('span', { class: 'badge' }, server ? `n${server}` : '–'),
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
