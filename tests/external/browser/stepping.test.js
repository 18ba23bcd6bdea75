// The player's logic, without a browser.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { test } from 'node:test';
import { scrollTo } from '../../../src/dashboard/web/replay/diagram.js';
import { createFrames } from '../../../src/dashboard/web/replay/frames.js';
import { createHistory, forEachState } from '../../../src/dashboard/web/replay/history.js';
import { indexFlights } from '../../../src/dashboard/web/replay/messages.js';
import { describeCuts, outlineOf } from '../../../src/dashboard/web/replay/outline.js';
import { Playback } from '../../../src/dashboard/web/replay/playback.js';

function lesson(name) {
  const file = new URL(`../../../src/dashboard/web/lessons/${name}.json`, import.meta.url);
  return JSON.parse(fs.readFileSync(file, 'utf8'));
}

/** The steps of Figure 8, again and again. Its first step has whole states, so it can repeat. */
function longRun(length) {
  const { steps } = lesson('figure-8');
  return Array.from({ length }, (_, step) => ({ ...steps[step % steps.length], time_us: step }));
}

function framesOf(recording) {
  return createFrames(recording, indexFlights(recording));
}

const change = (id, state, condition = 'up') => ({ id, condition, state, notes: [] });
const command = (index, text) => ({ index, kind: 'command', text });

test('stepping back and jumping give the states that stepping forward gave', () => {
  const steps = longRun(600);
  const forward = [];
  // Copies, because a state that is modified later would otherwise equal itself.
  forEachState(steps, (state) => forward.push(structuredClone(state)));
  const stateAt = createHistory(steps);
  const backward = [...steps.keys()].reverse();
  for (const step of [...backward, ...backward.map((it) => (it * 257) % steps.length)]) {
    assert.deepEqual(stateAt(step), forward[step], `step ${step}`);
  }
});

test('a step back near the end of a long run reads only the steps since a checkpoint', () => {
  let reads = 0;
  const get = (steps, key) => ((reads += 1), steps[key]);
  const stateAt = createHistory(new Proxy(longRun(20_000), { get }));
  stateAt(19_901);
  reads = 0;
  stateAt(19_900);
  assert.ok(reads > 0 && reads < 200, `${reads} steps were read`);
});

test('entries accumulate, and go when they are overwritten, truncated or compacted', () => {
  const log = (first, ...terms) => ({
    first_index: first,
    last_index: first + terms.length - 1,
    terms: terms.map((term, offset) => ({ term, first: first + offset, last: first + offset })),
  });
  const states = [
    { id: 1, ...log(1, 1, 1), entries: [command(1, 'a'), command(2, 'b')] },
    { ...log(1, 1, 1, 1, 1), entries: [command(3, 'c'), command(4, 'd')] },
    // Index 3 is overwritten by an entry whose contents were not recorded.
    { ...log(1, 1, 1, 2, 2), entries: [command(4, 'e')] },
    log(1, 1, 1),
    log(2, 1),
    { id: 1, ...log(1, 1, 1), entries: [command(1, 'restarted')] },
  ];
  const stateAt = createHistory(states.map((it) => ({ time_us: 0, servers: [change(1, it)] })));
  const texts = (step) => stateAt(step).servers.get(1).state.entries.map((entry) => entry.text);
  const shown = states.map((_, step) => texts(step).join(''));
  assert.deepEqual(shown, ['ab', 'abcd', 'abe', 'ab', 'b', 'restarted']);
});

test('a server loses its state with its disk, and its replacement takes its place', () => {
  const recording = lesson('election');
  const state = { ...recording.steps[0].servers[1].state, id: 1002 };
  recording.server_ids = [1, 2, 1002, 3];
  recording.steps[1].servers.push(change(2, null, 'starting'));
  recording.steps[2].servers = [change(1002, state)];
  const second = (step) => framesOf(recording)(step, step, true).servers[1];
  assert.deepEqual([second(0).state.id, second(1).state, second(2).id], [2, null, 1002]);
  assert.equal(framesOf(recording)(2, 2, true).servers.length, 3);
  const labels = outlineOf(recording).roles.get(2).map((span) => span.label);
  assert.deepEqual(labels.slice(0, 3), ['follower, term 0', 'starting', 'n1002 non-voter, term 0']);
});

test('a message moves from the step that sends it to its arrival, a lost one only halfway', () => {
  const message = { from: 1, to: 2, sent_step: 100, ended_step: 300, is_lost: false };
  const messages = [
    { ...message, kind: 'AppendEntries' },
    { ...message, kind: 'Heartbeat', is_lost: true },
  ];
  const frameAt = framesOf({ server_ids: [], steps: longRun(400), messages });
  const progress = (position, showsHeartbeats = true) =>
    frameAt(Math.floor(position), position, showsHeartbeats).messages.map((it) => it.progress);
  assert.deepEqual([progress(99.9), progress(300), progress(301)], [[], [0.5], []]);
  const way = [100, 100.5, 200, 299.9].map((position) => progress(position)[0]);
  assert.ok(way.every((it, number) => it > (way[number - 1] ?? 0) && it < 1), String(way));
  assert.deepEqual(progress(200, false), [way[2]]);
});

test('playing stops exactly at its goal, and single steps stay inside the recording', () => {
  const playback = new Playback(10);
  playback.playTo(3);
  playback.advance(1500, 1);
  assert.deepEqual([playback.step, playback.position, playback.isMoving], [1, 1.5, true]);
  playback.advance(60_000, 1);
  assert.deepEqual([playback.step, playback.position, playback.isMoving], [3, 3, false]);
  for (let presses = 0; presses < 20; presses++) playback.nudge(1);
  assert.equal(playback.step, 10);
  playback.nudge(-1);
  assert.deepEqual([playback.step, playback.position], [9, 10]);
  playback.advance(1000, 1);
  assert.deepEqual([playback.position, playback.isMoving], [9, false]);
  playback.seek(-5);
  assert.equal(playback.step, 0);
});

test('the diagram keeps the cursor in view, and seldom moves', () => {
  for (const [count, total] of [[120, 20_000], [10, 55], [55, 55], [10, 1]]) {
    const steps = [...Array(total).keys()];
    let [first, moves] = [0, 0];
    for (const step of [...steps, ...steps.toReversed()]) {
      const next = scrollTo(first, count, step, total);
      assert.ok(next >= 0 && next <= step && step < next + count, `${step} from ${next}`);
      [first, moves] = [next, moves + Number(next !== first)];
    }
    assert.ok(moves <= (6 * total) / count, `${moves} moves`);
  }
});

test('only links that split the servers into groups are called a partition', () => {
  const describe = (...pairs) =>
    describeCuts([1, 2, 3], pairs.map(([from, to]) => ({ from, to, is_cut: true })));
  assert.equal(describe(), '');
  assert.equal(describe([1, 2], [2, 1], [1, 3], [3, 1]), 'partition n1 | n2 n3');
  assert.equal(describe([1, 2], [2, 1]), 'cut n1→n2, n2→n1');
  assert.equal(describe([1, 2], [1, 3]), 'cut n1→n2, n1→n3');
});
