// Plays a recording: the board, the space-time diagram, the commentary and the controls.
//
// Every action changes the `Playback` and then calls `update`, which draws all parts from it.
// Animation frames are requested only while something moves.

import { createBoard } from '../picture/board.js';
import { html, setAttributes } from '../shared/dom.js';
import { QUESTION, createCaptions, createReport } from './commentary.js';
import { commandOf, createControls } from './controls.js';
import { createDiagram } from './diagram.js';
import { createFrames } from './frames.js';
import { indexFlights } from './messages.js';
import { countWhile, outlineOf } from './outline.js';
import { Playback } from './playback.js';

/** @import {Actions} from './controls.js' */
/** @import {Outline} from './outline.js' */
/** @import {Recording} from './recording.js' */

/**
 * @typedef {object} PlayerOptions
 * @property {(step: number) => void} [onStep] Called when another step is shown.
 * @property {number} [opening] The step that is shown first.
 * @property {HTMLElement[]} [links] Shown below a lesson's caption.
 */

/** At normal speed. A lesson's step is a round of messages, and the simulator's a single input. */
const STEPS_PER_SECOND = { lesson: 1.1, run: 10 };
/** A lesson plays faster where the way to the next caption would take longer than this. */
const CAPTION_SECONDS_MAX = 9;
/** 170 words a minute, since a caption is read together with the picture. */
const READING_MS_PER_WORD = 350;
/** The most recent events that the timeline lists. */
const TIMELINE_EVENTS = 60;
/** A longer gap between two animation frames means that the page was in the background. */
const FRAME_MS_MAX = 250;

/**
 * @param {HTMLElement} container
 * @param {Recording} recording It has at least one step.
 * @param {PlayerOptions} [options]
 * @returns {{seek(step: number): void, destroy(): void}}
 */
export function createPlayer(container, recording, options = {}) {
  const outline = outlineOf(recording);
  const playback = new Playback(recording.steps.length - 1);
  playback.seek(options.opening ?? outline.opening);
  const settings = { speed: 1, showsHeartbeats: true };
  const animation = createAnimation((elapsedMs) => {
    playback.advance(elapsedMs, paceAt(outline, playback.step), settings.speed);
    update();
  });

  /** @type {Actions} */
  const actions = thenCall(update, {
    ...navigation(playback, recording, outline),
    setSpeed: (factor) => (settings.speed = factor),
    toggleHeartbeats: () => (settings.showsHeartbeats = !settings.showsHeartbeats),
    zoomIn: () => parts.zoom(2),
    zoomOut: () => parts.zoom(0.5),
  });
  const parts = createParts(container, recording, outline, actions, options);

  /** @returns {void} */
  function update() {
    parts.render(playback, settings.showsHeartbeats);
    if (playback.isMoving) animation.request();
  }

  let isFocusByPointer = false;
  const onPointer = () => (isFocusByPointer = true);

  /** @type {(event: KeyboardEvent) => void} */
  function onKey(event) {
    if (event.key === 'Tab') isFocusByPointer = false;
    const command = commandOf(event, isFocusByPointer);
    if (!command || container.getClientRects().length === 0) return;
    event.preventDefault();
    actions[command]();
  }

  document.addEventListener('keydown', onKey);
  document.addEventListener('pointerdown', onPointer);
  update();
  return {
    seek: actions.seek,
    destroy() {
      document.removeEventListener('keydown', onKey);
      document.removeEventListener('pointerdown', onPointer);
      animation.cancel();
      parts.destroy();
    },
  };
}

/**
 * @param {Outline} outline
 * @param {number} step
 * @returns {number} Steps per second, at normal speed.
 */
function paceAt({ captions }, step) {
  if (captions.length === 0) return STEPS_PER_SECOND.run;
  const next = countWhile(captions, (start) => start <= step);
  const distance = (captions[next] ?? step) - (captions[next - 1] ?? 0);
  return Math.max(STEPS_PER_SECOND.lesson, distance / CAPTION_SECONDS_MAX);
}

/**
 * The actions that move through the recording.
 * @param {Playback} playback
 * @param {Recording} recording
 * @param {Outline} outline
 * @returns {Omit<Actions, 'setSpeed' | 'toggleHeartbeats' | 'zoomIn' | 'zoomOut'>}
 */
function navigation(playback, { steps, violation }, { stops, captions, mistake }) {
  const textAt = (/** @type {number} */ step) => steps[step].caption ?? '';
  const questions = captions.filter((step) => textAt(step).includes(QUESTION));
  const readingMs = new Map(captions.map((step) =>
    [step, READING_MS_PER_WORD * textAt(step).split(/\s+/).length]));
  return {
    seek: (step) => playback.seek(step),
    first: () => playback.seek(0),
    last: () => playback.seek(playback.last),
    back: () => playback.nudge(-1),
    forward: () => playback.nudge(1),
    mistake: () => mistake && playback.seek(mistake.step),
    violation: () => violation && playback.seek(violation.step),
    previous: () => playback.seek(stops.findLast((it) => it < playback.step) ?? playback.step),
    next() {
      const stop = stops.find((it) => it > playback.step);
      if (captions.length === 0) playback.seek(stop ?? playback.step);
      // A second press skips the rest of the way.
      else if (playback.goal !== null) playback.seek(stop ?? playback.last);
      else playback.playTo(stop ?? playback.last);
    },
    play() {
      if (playback.goal !== null) return playback.pause();
      if (playback.step === playback.last) playback.seek(0);
      playback.playTo(questions.find((it) => it > playback.step) ?? playback.last, readingMs);
    },
  };
}

/**
 * @param {HTMLElement} container
 * @param {Recording} recording
 * @param {Outline} outline
 * @param {Actions} actions
 * @param {PlayerOptions} options
 * @returns {{render(playback: Playback, showsHeartbeats: boolean): void,
 *   zoom(factor: number): void, destroy(): void}}
 */
function createParts(container, recording, outline, actions, { onStep, links = [] }) {
  const flights = indexFlights(recording);
  const frameAt = createFrames(recording, flights);
  const diagram = createDiagram(recording, outline, flights, actions);
  const controls = createControls(recording, outline, actions);
  const commentary =
    outline.captions.length > 0
      ? createCaptions(recording, outline, actions, links)
      : createReport(recording, outline, actions);
  const stage = html('div', { class: 'player-board compact' });
  const middle = html('div', { class: 'player-middle' }, commentary.element, diagram.element);
  const element = html('div', { class: 'player' }, stage, middle, controls.element);
  // Internal entries stand back only where clients' commands are the subject.
  setAttributes(element, { 'data-all-internal': !hasCommands(recording) });
  setAttributes(element, { 'data-graded': outline.isGraded });
  container.append(element);
  // An event's key starts with its step.
  const onEvent = (/** @type {string} */ key) => actions.seek(parseInt(key, 10));
  const board = createBoard(stage, { onEvent, isReplay: true });
  const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');
  let shownStep = -1;
  return {
    render({ step, position, goal, isMoving }, showsHeartbeats) {
      const shownPosition = reducedMotion.matches ? step : position;
      setAttributes(element, { 'data-step': step, 'data-moving': isMoving });
      setAttributes(element, { 'data-hides': hiddenParts(recording, step) });
      commentary.render(step);
      controls.render(step, goal !== null);
      board.render(frameAt(step, shownPosition, showsHeartbeats));
      diagram.render(shownPosition, showsHeartbeats);
      if (step === shownStep) return;
      shownStep = step;
      const count = countWhile(outline.events, (event) => event.step <= step);
      const events = outline.events.slice(Math.max(count - TIMELINE_EVENTS, 0), count);
      board.showEvents(events, events.at(-1)?.key);
      onStep?.(step);
    },
    zoom: diagram.zoom,
    destroy() {
      diagram.destroy();
      element.remove();
    },
  };
}

/**
 * @param {Recording} recording
 * @returns {boolean}
 */
function hasCommands({ steps }) {
  return steps.flatMap((step) => step.servers ?? [])
    .some(({ state }) => state?.entries?.some(({ kind, text }) => kind === 'command' && text));
}

/**
 * The parts that a lesson reveals only after `step`, for the style sheet to hide.
 * @param {Recording} recording
 * @param {number} step
 * @returns {string | null}
 */
function hiddenParts({ steps }, step) {
  if (!steps[0].reveals) return null;
  return steps.slice(step + 1).flatMap((it) => it.reveals ?? []).join(' ') || null;
}

/**
 * Makes each action call `after` when it is done.
 * @param {() => void} after
 * @param {Actions} actions
 * @returns {Actions}
 */
function thenCall(after, actions) {
  const wrapped = Object.entries(actions).map(([name, action]) => [
    name,
    (/** @type {number} */ argument) => {
      action(argument);
      after();
    },
  ]);
  return Object.fromEntries(wrapped);
}

/**
 * Calls `onFrame` in the next animation frame, with the time since it was requested.
 * @param {(elapsedMs: number) => void} onFrame
 * @returns {{request(): void, cancel(): void}}
 */
function createAnimation(onFrame) {
  let pending = 0;
  /** @type {number | null} The start of the frame that is being drawn. */
  let frameStart = null;
  return {
    request() {
      const since = frameStart ?? performance.now();
      pending ||= requestAnimationFrame((now) => {
        [pending, frameStart] = [0, now];
        onFrame(Math.min(Math.max(now - since, 0), FRAME_MS_MAX));
        frameStart = null;
      });
    },
    cancel: () => cancelAnimationFrame(pending),
  };
}
