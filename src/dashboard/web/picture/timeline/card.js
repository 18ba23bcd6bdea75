// The card with the timeline: a sentence for each event, with its rule and its section.

import { html, setAttributes, setText } from '../../shared/dom.js';
import { formatCount } from '../../shared/format.js';
import { onResize, reconcile } from '../elements.js';
import { createIcon } from '../icons.js';
import { linesOf } from './lines.js';
import { describeRule, describeSection } from './rules.js';

/** @import {TimelineEvent} from '../../shared/types.js' */
/** @import {Line} from './lines.js' */

const TOPICS = {
  main: 'Main events',
  all: 'Every event',
  election: 'Elections',
  replication: 'Replication',
  commit: 'Commits',
  snapshot: 'Snapshots',
  membership: 'Membership',
  read: 'Reads',
  client: 'Clients',
  fault: 'Faults',
};

/** @param {((key: string) => void) | undefined} onEvent */
export function createTimeline(onEvent) {
  const topic = html('select', { 'aria-label': 'Show events by topic' },
    ...Object.entries(TOPICS).map(([value, text]) => html('option', { value }, text)));
  const server = html('select', { 'aria-label': 'Show events by server' });
  const list = html('ol');
  const [above, below] = [0, 1].map(() => html('p', { class: 'events-remark' }));
  const scroller = html('div',
    { class: 'events', role: 'group', 'aria-label': 'Events', tabindex: !onEvent && 0 },
    above, list, below);
  const follower = createFollower(scroller);
  const element = html('section', { class: 'card board-timeline', 'aria-label': 'Timeline' },
    html('header', {}, html('h2', {}, 'Timeline'), topic, server), scroller, follower.button);

  /** @type {Map<string, ReturnType<typeof createLine>>} */
  const views = new Map();
  /** @type {{events: TimelineEvent[], currentKey?: string}} */
  let shown = { events: [] };
  let [drawn, serverIds] = ['', ''];

  function draw() {
    const { events, currentKey } = shown;
    const filter = { topic: topic.value, server: server.value ? Number(server.value) : null };
    const { lines, earlier, later } = linesOf(events, filter, currentKey);
    follower.notice();
    const rows = reconcile(list, views, lines.map((line) => line.key), () => createLine(onEvent));
    const present = Math.max(0, lines.findLastIndex((line) => line.when !== 'future'));
    rows.forEach((row, i) => row.update(lines[i], i === present));
    const empty = events.length === 0 ? 'No events yet.' : 'No event matches the filter.';
    setText(above, earlier > 0 ? `${formatCount(earlier)} earlier lines are not shown.` : '');
    setText(below, later > 0 ? `${formatCount(later)} later lines are not shown.` : '');
    if (lines.length === 0) setText(above, empty);
    follower.follow(currentKey === undefined ? null : rows[present]?.element);
  }

  for (const select of [topic, server]) {
    select.addEventListener('change', () => {
      draw();
      follower.resume();
    });
  }
  list.addEventListener('keydown', moveFocus);
  draw();
  return {
    element,
    /** @type {(events: TimelineEvent[], currentKey?: string) => void} */
    show(events, currentKey) {
      const [first, last] = [events[0], events.at(-1)];
      const signature = JSON.stringify([events.length, first?.key, last?.key, currentKey]);
      if (signature === drawn && events === shown.events) return;
      [drawn, shown] = [signature, { events, currentKey }];
      draw();
    },
    /** @param {number[]} ids */
    setServers(ids) {
      if (ids.join() === serverIds) return;
      const chosen = server.value;
      serverIds = ids.join();
      server.replaceChildren(html('option', { value: '' }, 'All servers'),
        ...ids.map((id) => html('option', { value: id, selected: `${id}` === chosen }, `n${id}`)));
      if (server.value !== chosen) draw();
    },
  };
}

/**
 * Keeps the newest line in view unless the user has scrolled away from it. In a replay it keeps
 * the current line in view.
 * @param {HTMLElement} scroller
 */
function createFollower(scroller) {
  const button = html('button', { type: 'button', class: 'events-newest', hidden: true },
    '↓ Newest');
  /** @type {HTMLElement | null | undefined} */
  let current = null;
  let [isFollowing, top] = [true, 0];

  function scroll() {
    if (current) scroller.scrollTop = current.offsetTop - scroller.clientHeight / 2;
    else if (isFollowing) scroller.scrollTop = scroller.scrollHeight;
    top = scroller.scrollTop;
    button.hidden = isFollowing || Boolean(current);
  }

  /** Only a move upwards is the user's: new lines and a resize also leave the end out of view. */
  function notice() {
    if (scroller.clientHeight === 0) return;
    const isAtEnd = scroller.scrollHeight - scroller.scrollTop - scroller.clientHeight < 4;
    isFollowing = isAtEnd || (isFollowing && scroller.scrollTop >= top);
    button.hidden = isFollowing || Boolean(current);
  }

  function resume() {
    isFollowing = true;
    scroll();
  }

  scroller.addEventListener('scroll', notice);
  button.addEventListener('click', () => {
    resume();
    scroller.focus();
  });
  onResize(scroller, scroll);
  return {
    button,
    notice,
    resume,
    /** @param {HTMLElement | null | undefined} line */
    follow(line) {
      if (line && line === current) return;
      current = line;
      scroll();
    },
  };
}

/** @param {((key: string) => void) | undefined} onEvent */
function createLine(onEvent) {
  const body = onEvent ? html('button', { type: 'button' }) : html('div');
  const element = html('li', {}, body);
  let [key, count] = ['', 0];
  body.className = 'event';
  body.addEventListener('click', () => onEvent?.(key));

  /**
   * @param {Line} line
   * @param {boolean} isTabStop
   */
  function update(line, isTabStop) {
    setAttributes(body, {
      'data-when': line.when,
      'aria-current': line.when === 'current' && 'step',
      tabindex: onEvent && (isTabStop ? 0 : -1),
    });
    if (line.event.key === key && line.count === count) return;
    const { time, topic, text, tag, section } = line.event;
    [key, count] = [line.event.key, line.count];
    setAttributes(body, { 'data-event': key, 'data-topic': topic, 'data-tag': tag });
    body.replaceChildren(
      html('span', { class: 'event-time' }, time),
      html('span', { class: 'event-topic', role: 'img', 'aria-label': topic, 'data-tip': topic },
        createIcon(topic)),
      html('span', { class: 'event-text' }, text, count > 1 && html('span',
        { class: 'event-count', 'data-tip': `The latest of ${formatCount(count)} such events` },
        ` ×${formatCount(count)}`)),
      html('span', { class: 'event-sources' },
        tag && html('span', { class: 'badge', 'data-tip': describeRule(tag) }, tag),
        section && html('span',
          { class: 'badge event-section', 'data-tip': describeSection(section) }, section)));
  }

  return { element, update };
}

/**
 * The list is a single tab stop, within which the arrow keys move.
 * @param {KeyboardEvent} event
 * @returns {void}
 */
function moveFocus(event) {
  if (!(event.target instanceof Element) || !['ArrowUp', 'ArrowDown'].includes(event.key)) return;
  event.preventDefault();
  event.stopPropagation();
  const line = event.target.closest('li');
  const next = event.key === 'ArrowUp' ? line?.previousElementSibling : line?.nextElementSibling;
  next?.querySelector('button')?.focus();
}
