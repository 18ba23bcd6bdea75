// The card beside the diagram. In a lesson it holds the caption. In a replay it describes the run,
// and explains the violation once the replay has reached it. In a grader's replay it also names
// the first mistake, and says what the current step does.

import { html, setAttributes, setText } from '../shared/dom.js';
import { commandButton, setIdle } from './controls.js';
import { countWhile } from './outline.js';

/** @import {Actions} from './controls.js' */
/** @import {Mistake, Outline} from './outline.js' */
/** @import {RecordedMessage, Recording, Violation} from './recording.js' */

/** @typedef {{element: HTMLElement, render(step: number): void}} Commentary */

/** The start of a caption's paragraph that asks the student something. */
export const QUESTION = 'Question: ';
/** The start of the paragraph after it. */
const ANSWER = 'Answer: ';

/**
 * @param {Recording} recording
 * @param {Outline} outline
 * @param {Actions} actions
 * @param {HTMLElement[]} links Shown beside the buttons.
 * @returns {Commentary}
 */
export function createCaptions(recording, { captions }, actions, links) {
  const count = html('span', { class: 'muted', 'data-part': 'count' });
  const look = { class: 'commentary-body caption', 'aria-live': 'polite', tabindex: 0 };
  const body = html('div', look);
  const previous = commandButton(actions, 'previous', 'Previous');
  const next = commandButton(actions, 'next', 'Next', { class: 'primary' });
  const element = html(
    'section',
    { class: 'card commentary' },
    html('header', {}, html('h2', {}, recording.title), count),
    body,
    html('footer', {}, previous, next, ...links),
  );
  let shown = -1;
  return {
    element,
    render(step) {
      setIdle(previous, step === 0);
      setIdle(next, step === recording.steps.length - 1);
      const number = countWhile(captions, (start) => start <= step);
      if (number === shown) return;
      shown = number;
      const caption = recording.steps[captions[number - 1]]?.caption ?? recording.summary;
      setText(count, `${number} of ${captions.length}`);
      body.replaceChildren(...caption.split('\n').map(paragraph));
      body.scrollTop = 0;
    },
  };
}

/**
 * Text between backticks is set as code.
 * @param {string} text
 * @returns {HTMLElement}
 */
function paragraph(text) {
  if (text.startsWith(ANSWER)) return answer(text.slice(ANSWER.length));
  const isQuestion = text.startsWith(QUESTION);
  const pieces = text.slice(isQuestion ? QUESTION.length : 0).split('`');
  return html(
    'p',
    { class: isQuestion && 'question' },
    isQuestion && html('strong', {}, QUESTION),
    ...pieces.map((piece, number) => (number % 2 === 1 ? html('code', {}, piece) : piece)),
  );
}

/**
 * An answer, which is hidden until the student asks for it.
 * @param {string} text
 * @returns {HTMLElement}
 */
function answer(text) {
  const summary = html('summary', {}, 'Show the answer');
  const details = html('details', { class: 'answer' }, summary, paragraph(text));
  details.addEventListener('toggle', () => {
    setText(summary, details.open ? 'Hide the answer' : 'Show the answer');
    details.scrollIntoView({ block: 'nearest' });
  });
  return details;
}

/**
 * @param {Recording} recording
 * @param {Outline} outline
 * @param {Actions} actions
 * @returns {Commentary}
 */
export function createReport(recording, { stops, isGraded, mistake }, actions) {
  const { violation } = recording;
  const heading = html('h2');
  const current = isGraded ? createStepReport(recording, mistake) : null;
  const overview = current?.element ?? describeRun(recording);
  const last = isGraded && violation ? describeLastStep(recording, violation, mistake) : [];
  const explanation = violation && explainViolation(recording, violation, last);
  const previous = commandButton(actions, 'previous', 'Previous event');
  const next = commandButton(actions, 'next', 'Next event');
  const back = commandButton(actions, 'mistake', 'Jump to the mistake', { class: 'danger' });
  const jump = commandButton(actions, 'violation', 'Jump to the violation', { class: 'danger' });
  const element = html(
    'section',
    { class: 'card commentary' },
    html('header', { 'aria-live': 'polite' }, heading),
    overview,
    explanation,
    html('footer', {}, previous, next, mistake && back, violation && jump),
  );
  return {
    element,
    render(step) {
      const isViolated = violation !== null && step >= violation.step;
      const isMistake = step === mistake?.step;
      const title = isMistake ? `The first mistake: step ${step}` : 'This run';
      setText(heading, isViolated ? `Violated: ${violation.property}` : title);
      setAttributes(element, { 'data-violated': isViolated, 'data-mistake': isMistake });
      current?.render(step);
      setIdle(back, isMistake);
      overview.hidden = isViolated;
      if (explanation) explanation.hidden = !isViolated;
      setIdle(previous, !(stops[0] < step));
      setIdle(next, !(stops[stops.length - 1] > step));
    },
  };
}

/**
 * The body of a grader's report before the violation.
 * @param {Recording} recording
 * @param {Mistake | null} mistake
 * @returns {Commentary}
 */
function createStepReport(recording, mistake) {
  const { violation, summary } = recording;
  const element = html('div', { class: 'commentary-body', 'data-part': 'step', tabindex: 0 });
  const outcome = `Later, step ${violation?.step} violates ${violation?.property}.`;
  let [shown, isOpen] = [-1, false];
  return {
    element,
    render(step) {
      if (step === shown) return;
      shown = step;
      isOpen = element.querySelector('details')?.open ?? isOpen;
      const intro = step === mistake?.step
        ? [html('p', { class: 'mistake' }, mistake.text), html('p', { class: 'muted' }, outcome)]
        : [html('p', { class: 'muted' }, mistake ? nameMistake(mistake) : summary)];
      element.replaceChildren(...intro, ...describeStep(recording, step, isOpen));
    },
  };
}

/**
 * @param {Mistake} mistake
 * @returns {string}
 */
function nameMistake({ step, text }) {
  return `The first mistake is in step ${step}: ${text}`;
}

/**
 * @param {Recording} recording
 * @param {Violation} violation
 * @param {Mistake | null} mistake
 * @returns {HTMLElement[]}
 */
function describeLastStep(recording, { step, detail }, mistake) {
  // The grader of the core's exercises has the mistake in the detail, without its period.
  const isNew = mistake && !detail.includes(mistake.text.slice(0, -1));
  const intro = isNew ? [html('p', { class: 'mistake' }, nameMistake(mistake))] : [];
  return [...intro, ...describeStep(recording, step, false)];
}

/**
 * What a step does, and the messages that it receives and sends.
 * @param {Recording} recording
 * @param {number} step
 * @param {boolean} isOpen Whether the messages are unfolded.
 * @returns {HTMLElement[]}
 */
function describeStep({ steps, messages }, step, isOpen) {
  const sentence = steps[step].events?.[0]?.text ?? 'Nothing has happened yet.';
  const effects = html('p', {}, html('strong', {}, `Step ${step}: `), sentence);
  const received = messages.filter((it) => it.ended_step === step && !it.is_lost);
  const sent = messages.filter((it) => it.sent_step === step);
  // A message that the network duplicates is recorded once for each arrival.
  const lines = [...new Set([...received, ...sent].map(messageLine))];
  if (lines.length === 0) return [effects];
  const summary = html('summary', {}, `Messages of this step (${lines.length})`);
  const contents = lines.map((line) => html('pre', {}, line));
  return [effects, html('details', { class: 'step-messages', open: isOpen }, summary, ...contents)];
}

/**
 * @param {RecordedMessage} message
 * @returns {string}
 */
function messageLine({ from, to, kind, term, text, sent_step }) {
  const name = term === null ? kind : `${kind} of term ${term}`;
  return `n${from} → n${to}: ${name}, sent in step ${sent_step}\n${text}`;
}

/**
 * @param {Recording} recording
 * @returns {HTMLElement}
 */
function describeRun({ summary, omitted, command }) {
  return html(
    'div',
    { class: 'commentary-body', tabindex: 0 },
    html('p', {}, summary),
    omitted && html('p', { class: 'muted' }, omitted),
    html('dl', {}, ...fact('Replay', command && commandLine(command))),
  );
}

/**
 * @param {Recording} recording
 * @param {Violation} violation
 * @param {HTMLElement[]} lastStep Shown below the detail.
 * @returns {HTMLElement}
 */
function explainViolation({ faults, command }, { detail, rule, source, diff }, lastStep) {
  const list = html('ul', {}, ...faults.map((fault) => html('li', {}, fault)));
  return html(
    'div',
    { class: 'commentary-body', 'data-part': 'violation', tabindex: 0 },
    html('p', { class: 'violation-detail' }, detail),
    ...lastStep,
    html(
      'dl',
      {},
      ...fact('Broken rule', rule),
      ...fact('Source', source),
      ...fact('Mutant', diff && html('pre', { class: 'diff' }, ...diff.split('\n').map(diffLine))),
      ...fact('Replay', command && commandLine(command)),
      ...fact('Faults needed', faults.length > 0 ? list : 'None.'),
    ),
  );
}

/**
 * A row of a description list, if there is something to say.
 * @param {string} name
 * @param {Node | string | null} value
 * @returns {HTMLElement[]}
 */
function fact(name, value) {
  return value ? [html('dt', {}, name), html('dd', {}, value)] : [];
}

/**
 * A command whose lines break only between words, not after the hyphen of an option.
 * @param {string} command
 * @returns {HTMLElement}
 */
function commandLine(command) {
  const words = command.split(' ').flatMap((word) => [' ', html('span', {}, word)]);
  return html('code', {}, ...words.slice(1));
}

/**
 * @param {string} line
 * @returns {HTMLElement}
 */
function diffLine(line) {
  const isHeader = /^(---|\+\+\+) /.test(line);
  const tag = isHeader ? 'span' : line[0] === '+' ? 'ins' : line[0] === '-' ? 'del' : 'span';
  return html(tag, {}, line);
}
