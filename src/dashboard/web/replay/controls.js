// The bar of controls: buttons, speed, the scrubber with its marks, and the keyboard shortcuts.

import { html, setAttributes, setText, svg } from '../shared/dom.js';
import { formatTime } from './outline.js';

/** @import {Outline} from './outline.js' */
/** @import {Recording} from './recording.js' */

/**
 * @typedef {'first' | 'back' | 'play' | 'forward' | 'last' | 'previous' | 'next' | 'violation' |
 *   'mistake' | 'toggleHeartbeats' | 'zoomIn' | 'zoomOut'} Command
 */

/**
 * @typedef {Record<Command, () => void> &
 *   {seek(step: number): void, setSpeed(factor: number): void}} Actions
 */

const SPEEDS = [0.25, 0.5, 1, 2, 4, 16, 64, 256];
/** Marks of one kind that are closer than this part of the scrubber are drawn as one. */
const MARK_DISTANCE = 1 / 120;

/** Paths in a square of 16 units. */
const ICONS = {
  first: 'M3 3h2v10H3zM13 3v10L6 8z',
  back: 'M10.5 2.5L5 8l5.5 5.5l1.4-1.4L7.8 8l4.1-4.1z',
  play: 'M4 2.5v11L13.5 8z',
  pause: 'M4 3h3v10H4zM9 3h3v10H9z',
  forward: 'M5.5 2.5L11 8l-5.5 5.5l-1.4-1.4L8.2 8L4.1 3.9z',
  last: 'M11 3h2v10h-2zM3 3v10l7-5z',
};

/**
 * By `KeyboardEvent.key`, in lower case. A presenter's remote sends Page Up and Page Down.
 * @type {Map<string, Command>}
 */
const SHORTCUTS = new Map([
  ['home', 'first'],
  ['arrowleft', 'back'],
  [' ', 'play'],
  ['arrowright', 'forward'],
  ['end', 'last'],
  ['p', 'previous'],
  ['pageup', 'previous'],
  ['n', 'next'],
  ['pagedown', 'next'],
  ['m', 'mistake'],
  ['v', 'violation'],
  ['h', 'toggleHeartbeats'],
  ['+', 'zoomIn'],
  ['=', 'zoomIn'],
  ['-', 'zoomOut'],
]);

/**
 * The command of a key, unless the browser or the focused element has its own use for it. The keys
 * that turn the page belong to no control.
 * @param {KeyboardEvent} event
 * @param {boolean} isFocusByPointer A control that was only clicked does not keep any key.
 * @returns {Command | undefined}
 */
export function commandOf(event, isFocusByPointer) {
  if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.altKey) return undefined;
  const command = SHORTCUTS.get(event.key.toLowerCase());
  if (isFocusByPointer || command === 'next' || command === 'previous') return command;
  const owners = event.key === ' ' ? 'select, button, summary, [type=checkbox]' : 'select';
  return event.target instanceof Element && event.target.closest(owners) ? undefined : command;
}

/**
 * @param {Actions} actions
 * @param {Command} command
 * @param {Node | string} content
 * @param {Record<string, string>} [attributes]
 * @returns {HTMLButtonElement}
 */
export function commandButton(actions, command, content, attributes = {}) {
  const button = html('button', { type: 'button', 'data-action': command, ...attributes }, content);
  button.addEventListener('click', () => actions[command]());
  return button;
}

/**
 * Marks a button that has nothing to do. Unlike `disabled`, this lets it keep the focus.
 * @param {HTMLElement} button
 * @param {boolean} isIdle
 * @returns {void}
 */
export function setIdle(button, isIdle) {
  setAttributes(button, { 'aria-disabled': isIdle && 'true' });
}

/**
 * @param {Recording} recording
 * @param {Outline} outline
 * @param {Actions} actions
 * @returns {{element: HTMLElement, render(step: number, isPlaying: boolean): void}}
 */
export function createControls(recording, outline, actions) {
  const last = recording.steps.length - 1;
  /** @type {(command: Command & keyof typeof ICONS, name: string) => HTMLButtonElement} */
  const iconButton = (command, name) => {
    const path = svg('path', { d: ICONS[command] });
    const icon = svg('svg', { viewBox: '0 0 16 16', 'aria-hidden': 'true' }, path);
    return commandButton(actions, command, icon, { 'aria-label': name, title: name });
  };
  const backward = [iconButton('first', 'First step'), iconButton('back', 'Step back')];
  const play = iconButton('play', 'Play');
  const onward = [iconButton('forward', 'Step forward'), iconButton('last', 'Last step')];
  const slider = html('input', { type: 'range', min: 0, max: last, 'aria-label': 'Step' });
  slider.addEventListener('input', () => actions.seek(slider.valueAsNumber));
  const numberOf = (/** @type {number} */ step) => recording.steps[step].run_step ?? step;
  /** @type {(step: number) => string} */
  const describe = (step) => {
    const count = `Step ${numberOf(step)} of ${numberOf(last)}`;
    return recording.has_clock ? `${count} · ${formatTime(recording, step)}` : count;
  };
  const counter = html('span', { class: 'player-counter' });
  // With a fixed width, the counter does not resize the scrubber while that is dragged.
  counter.style.setProperty('--characters', String(describe(last).length));

  const element = html(
    'section',
    { class: 'card player-controls', 'aria-label': 'Playback' },
    html('div', { class: 'player-buttons' }, ...backward, play, ...onward),
    createSpeed(actions),
    html('div', { class: 'scrubber' }, createMarks(recording, outline), slider),
    counter,
    createHints(recording, outline),
  );
  return {
    element,
    render(step, isPlaying) {
      const [text, name] = [describe(step), isPlaying ? 'Pause' : 'Play'];
      slider.valueAsNumber = step;
      setAttributes(slider, { 'aria-valuetext': text });
      setText(counter, text);
      setAttributes(play, { 'aria-label': name, title: name });
      play.querySelector('path')?.setAttribute('d', isPlaying ? ICONS.pause : ICONS.play);
      for (const button of backward) setIdle(button, step === 0);
      for (const button of onward) setIdle(button, step === last);
    },
  };
}

/**
 * @param {Actions} actions
 * @returns {HTMLElement}
 */
function createSpeed(actions) {
  const options = SPEEDS.map((it) => html('option', { value: it, selected: it === 1 }, `${it}×`));
  const select = html('select', { 'aria-label': 'Speed', title: 'Speed' }, ...options);
  select.addEventListener('change', () => actions.setSpeed(Number(select.value)));
  return select;
}

/**
 * @param {Recording} recording
 * @param {Outline} outline
 * @returns {HTMLElement}
 */
function createMarks({ steps, violation }, { events, electionsWon, mistake }) {
  const kinds = {
    fault: events.filter((event) => event.topic === 'fault'),
    election: electionsWon,
    mistake: mistake ? [mistake] : [],
    violation: violation ? [violation] : [],
  };
  const marks = html('div', { class: 'scrubber-marks', 'aria-hidden': 'true' });
  for (const [kind, moments] of Object.entries(kinds)) {
    let previous = -1;
    for (const { step } of moments) {
      const place = step / Math.max(steps.length - 1, 1);
      if (place - previous < MARK_DISTANCE) continue;
      previous = place;
      const mark = html('i', { class: 'scrubber-mark', 'data-kind': kind });
      mark.style.setProperty('left', `${100 * place}%`);
      marks.append(mark);
    }
  }
  return marks;
}

/**
 * The line that explains the shortcuts and the scrubber's marks.
 * @param {Recording} recording
 * @param {Outline} outline
 * @returns {HTMLElement}
 */
function createHints({ violation }, { captions, mistake }) {
  /** @type {(text: string, ...keys: string[]) => HTMLElement} */
  const hint = (text, ...keys) => html('span', {}, ...keys.map((it) => html('kbd', {}, it)), text);
  /** @type {(text: string, kind: string) => HTMLElement} */
  const mark = (text, kind) =>
    html('span', {}, html('i', { class: 'scrubber-mark', 'data-kind': kind }), text);
  return html(
    'p',
    { class: 'player-hints' },
    hint('step', '←', '→'),
    hint('play', 'Space'),
    hint(captions.length > 0 ? 'previous, next' : 'previous, next event', 'P', 'N'),
    hint('first, last', 'Home', 'End'),
    mistake && hint('mistake', 'M'),
    violation && hint('violation', 'V'),
    hint('heartbeats', 'H'),
    hint('zoom', '−', '+'),
    mark('leader elected', 'election'),
    mark('fault', 'fault'),
    mistake && mark('first mistake', 'mistake'),
    violation && mark('violation', 'violation'),
  );
}
