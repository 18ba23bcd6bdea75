// The live page's logic, without a browser: from reports to frames, events and the verdict.
import assert from 'node:assert/strict';
import fs from 'node:fs/promises';
import { test } from 'node:test';
import { ClusterModel } from '../../../src/dashboard/web/live/model/cluster.js';
import { FLIGHTS_MAX } from '../../../src/dashboard/web/live/model/flights.js';
import { EVENTS_MAX } from '../../../src/dashboard/web/live/model/timeline.js';
import { judge } from '../../../src/dashboard/web/live/model/verdict.js';

const LESSONS = new URL('../../../src/dashboard/web/lessons/', import.meta.url);
const START = 1_000_000;
const FAULTS = { cut_off: [], drop_percent: 0, delay_ms: 0, disk_ms: 0, slow_factor: 1 };

/** A server that answers. By default it follows n1 in term 3, and its clock is the page's. */
const up = (id, { state, faults, skew = 0, condition = 'up', ...report } = {}) => (now) => ({
  id,
  condition,
  problem: null,
  report: {
    time_ms: now + skew, position: { run: 1 }, age_ms: 0, tick_ms: 10, events: [], messages: [],
    faults: { ...FAULTS, ...faults },
    state: {
      id, role: id === 1 ? 'leader' : 'follower', term: 3, leader: 1, voters: [1, 2, 3],
      timer: null, followers: [], entries: [], ...state,
    },
    ...report,
  },
});
const down = (id, condition = 'unreachable') => () => ({ id, condition, problem: 'refused' });
const event = (sequence, time_ms, text, topic = 'election') => ({ sequence, time_ms, text, topic });
const message = (sequence, time_ms, rest) =>
  ({ sequence, time_ms, from: 1, kind: 'Heartbeat', arrives_in_ms: 0, is_lost: false, ...rest });

function feed(model, now, servers, { isDirect = false, cluster = 'blue', tookMs = 5 } = {}) {
  const entries = servers.map((server) => server(now));
  const report = { cluster, server: entries[0].id, servers: entries };
  model.ingest(report, { isDirect, sentAt: now - tookMs, now });
  return model;
}

const texts = (model) => model.timeline.events.map(({ text }) => text);
const conditions = (model, now) => model.frame(now).servers.map(({ condition }) => condition);

test('the verdict names a leader only if it can reach a majority', () => {
  const verdict = (...servers) => judge(feed(new ClusterModel(), START, servers).frame(START));
  const isolated = (state) => up(1, { faults: { cut_off: [2, 3] }, state });
  const next = [up(2, { state: { role: 'leader', term: 4 } }), up(3, { state: { term: 4 } })];
  const heard = (heard_ago_ticks) => up(1, { state: { followers: [{ id: 2, heard_ago_ticks }] } });
  const idle = (id, role = 'follower') => up(id, { state: { role, leader: null } });
  const believes = 'n1 still believes that it leads term 3';
  const cases = [
    [[up(1), up(2), up(3)], 'ok', 'n1 leads term 3; 3 of 3 servers answer'],
    [[up(1, { state: { voters: [1] } })], 'ok', 'n1 leads term 3'],
    [[up(1), up(2), down(3)], 'warn', 'n1 leads term 3; 2 of 3 servers answer'],
    [[isolated(), up(2), up(3)], 'danger', `${believes}; 3 of 3 servers answer; 2 links are cut`],
    [[up(1), ...next], 'warn', `n2 leads term 4; ${believes}; 3 of 3 servers answer`],
    [[heard(2), down(2), down(3)], 'warn', 'n1 leads term 3; 1 of 3 servers answers'],
    [[heard(90), down(2), down(3)], 'danger', `${believes}; 1 of 3 servers answers`],
    [[heard(2), down(2, 'crashed'), down(3)], 'danger', `${believes}; 1 of 3 servers answers`],
    [[up(1, { condition: 'paused' }), up(2), up(3)], 'danger',
      'n1, the leader of term 3, is paused; 2 of 3 servers answer'],
    [[idle(1), down(2, 'crashed'), down(3, 'crashed')], 'danger',
      'No leader: n1 cannot reach a majority; 1 of 3 servers answers'],
    [[idle(1), down(2), down(3)], 'danger',
      'No leader answers: n1 cannot reach a majority; 1 of 3 servers answers'],
    [[idle(1), idle(2, 'candidate'), idle(3)], 'danger',
      'No leader: n2 asks for votes; 3 of 3 servers answer'],
  ];
  for (const [servers, level, text] of cases) {
    assert.deepEqual([verdict(...servers).level, verdict(...servers).text], [level, text]);
  }
});

test('a state that is not current is kept, and marked with its age', () => {
  const model = feed(new ClusterModel(), START, [up(1), up(2), up(3)]);
  feed(model, START + 200, [down(1), up(2), up(3)]);
  feed(model, START + 400, [down(1), up(2), up(3)]);
  const [first] = model.frame(START + 500).servers;
  assert.deepEqual([first.state.role, first.age_ms], ['leader', 500]);
  assert.deepEqual(conditions(model, START + 500), ['unreachable', 'up', 'up']);
  assert.deepEqual(conditions(model, START + 5000), ['unreachable', 'stale', 'stale']);
  assert.equal(judge(model.frame(START + 5000)).text, 'Waiting for a current report');
  model.lose(START + 5000);
  assert.equal(judge(model.frame(START + 5000)).text, 'No server answers');
  feed(model, START + 6000, [up(2), up(1), up(3)]);
  assert.deepEqual(texts(model), [
    'n1 does not answer: refused.',
    'No server answers this page.',
    'The page reaches n2 again.',
    'n1 answers again.',
  ]);
});

test('events are merged in their true order although clocks differ', () => {
  const hour = 3_600_000;
  // n2's clock is right, but its report took longer than n1's.
  const model = feed(new ClusterModel(), START, [
    up(1, { events: [event(1, START - 500, 'campaigns'), event(2, START - 498, 'wins')] }),
    up(2, { time_ms: START - 40, events: [event(1, START - 499, 'votes')] }),
    up(3, { skew: -hour, events: [event(1, START - hour - 400, 'follows')] }),
  ]);
  feed(model, START + 200, [up(1, { events: [event(3, START - 900, 'clock stepped back')] })]);
  assert.deepEqual(texts(model), ['campaigns', 'votes', 'wins', 'clock stepped back', 'follows']);
});

test("a slow report does not move a server's event behind a later one of the page", () => {
  const report = { time_ms: START - 120, events: [event(1, START - 130, 'commits')] };
  const model = new ClusterModel();
  model.timeline.add({ text: 'replies' }, START - 125);
  assert.deepEqual(texts(feed(model, START, [up(1, report)])), ['commits', 'replies']);
});

test('a slow reply is not taken for a clock that is behind', () => {
  const model = feed(new ClusterModel(), START, [
    up(1, { events: [event(1, START - 400, 'second')] }),
    up(2, { time_ms: START - 280, events: [event(1, START - 401, 'first')] }),
  ], { tookMs: 300 });
  assert.deepEqual(texts(model), ['first', 'second']);
});

/** An effect, the text of its cause, and whether it needs that from half of the other voters. */
const CAUSES = [
  [/^n\d sees the higher term (\d+),.*/, 'starts an election for term $1,'],
  [/^n\d votes for (n\d) in term (\d+)\.$/, '$1 starts an election for term $2,'],
  [/^n\d refuses (n\d) its vote in term (\d+):.*/, '$1 .* for term $2\\b'],
  [/^(n\d) has a majority.* term (\d+)\.$/, 'votes for $1 in term $2\\.', true],
  [/^n\d accepts (n\d) as the leader of term (\d+)\.$/, '$1 has a majority.* term $2\\.'],
  [/^n\d learns that index (\d+) .*/, 'commits up to index $1,'],
  [/^(n\d) installs the snapshot up to index (\d+),.*/, 'sends $1 its snapshot up to index $2\\.'],
];

test('no effect precedes its cause, whichever clock is wrong and reports last', async () => {
  const checked = new Set();
  // The lessons have the sentences that the servers really write.
  for (const name of ['election', 'split-vote', 'figure-8', 'snapshot']) {
    const { steps, server_ids: voters } =
      JSON.parse(await fs.readFile(new URL(`${name}.json`, LESSONS), 'utf8'));
    const all = steps.flatMap((step) => step.events ?? []).filter((it) => it.server !== null);
    for (const [wrong, errorMs] of voters.flatMap((id) => [[id, -150], [id, 150]])) {
      const model = feed(new ClusterModel(), START, voters.map((id) => up(id)));
      for (const id of [...voters.filter((it) => it !== wrong), wrong]) {
        const time_ms = START + (id === wrong ? errorMs : 0);
        const events = all.map((it, at) => ({ ...it, sequence: at + 1, time_ms: time_ms + at }))
          .filter((it) => it.server === id);
        feed(model, START + 1000, [up(id, { events, state: { voters } })], { isDirect: true });
      }
      const shown = model.timeline.events;
      const ofServer = (events, id) => events.filter((it) => it.server === id).map((it) => it.text);
      for (const id of voters) assert.deepEqual(ofServer(shown, id), ofServer(all, id));
      assert.ok(shown.every((it, at) => at === 0 || shown[at - 1].at <= it.at), 'times ascend');
      for (const [at, { text }] of shown.entries()) {
        const rule = CAUSES.find(([effect]) => effect.test(text));
        if (!rule) continue;
        const cause = RegExp(text.replace(rule[0], rule[1]));
        const count = (events) => events.filter((it) => cause.test(it.text)).length;
        const needed = Math.min(rule[2] ? Math.floor(voters.length / 2) : 1, count(all));
        assert.ok(count(shown.slice(0, at)) >= needed, `${name}, n${wrong} ${errorMs}: ${text}`);
        if (needed > 0) checked.add(rule);
      }
    }
  }
  assert.deepEqual(CAUSES.filter((rule) => !checked.has(rule)), []);
});

test('a vote that the leader did not need stays after its victory', () => {
  const vote = (id, ms) =>
    up(id, { events: [event(1, START + ms, `n${id} votes for n1 in term 3.`)] });
  const victory = event(1, START + 2, 'n1 has a majority, and becomes the leader of term 3.');
  const servers = [up(1, { events: [victory] }), vote(2, 1), vote(3, 50)];
  const model = feed(new ClusterModel(), START + 100, servers);
  assert.deepEqual(texts(model).map((text) => text.slice(0, 2)), ['n2', 'n1', 'n3']);
});

test('an event is shown once, and a restart begins new sequence numbers', () => {
  const first = up(1, { events: [event(7, START, 'old')] });
  const model = feed(feed(new ClusterModel(), START, [first]), START + 200, [first]);
  const events = [event(1, START + 300, 'new')];
  feed(model, START + 400, [up(1, { position: { run: 2 }, events })]);
  assert.deepEqual(texts(model), ['old', 'new']);
});

test('a delayed message lands when it arrives, and a prompt one is replayed once', () => {
  const messages = [
    message(1, START - 60_000, { kind: 'PreVote' }),
    message(2, START - 100, { kind: 'RequestVote', arrives_in_ms: 2000 }),
    message(3, START - 100),
  ];
  const servers = [up(1), up(2, { messages })];
  const model = feed(new ClusterModel(), START, servers);
  const flying = (ms) => model.frame(START + ms).messages.map(({ kind }) => kind);
  assert.deepEqual(flying(200), ['RequestVote', 'Heartbeat']);
  feed(model, START + 600, servers);
  assert.deepEqual([700, 1890, 1910].map(flying), [['RequestVote'], ['RequestVote'], []]);
});

test('the election timer runs between reports, but never far ahead of them', () => {
  const elapsed = (tick_ms, afterMs) => {
    const state = { timer: { elapsed_ticks: 5, timeout_ticks: 30 } };
    const model = feed(new ClusterModel(), START, [up(2, { tick_ms, state })]);
    return model.frame(START + afterMs).servers[0].state.timer.elapsed_ticks;
  };
  assert.deepEqual([elapsed(1000, 500), elapsed(1000, 1500), elapsed(10, 1000)], [5.5, 6, 9]);
});

test('a server that only the page reaches stays current while it answers', () => {
  const relayed = [up(1), down(2), up(3)];
  const model = feed(new ClusterModel(), START, relayed);
  feed(model, START + 50, [up(2)], { isDirect: true });
  feed(model, START + 200, relayed);
  const { condition, notes } = model.frame(START + 200).servers[1];
  assert.deepEqual([condition, notes], ['up', ['n1 cannot reach it']]);
  feed(model, START + 3000, relayed);
  assert.deepEqual(conditions(model, START + 3000), ['up', 'unreachable', 'up']);
});

test('another cluster at the same address inherits no state', () => {
  const model = feed(new ClusterModel(), START, [up(1), up(2)]);
  feed(model, START + 200, [up(1), down(2)], { cluster: 'green' });
  assert.equal(model.frame(START + 200).servers[1].state, null);
});

test('memory is bounded under load, and routine does not displace an election', () => {
  const model = feed(new ClusterModel(), START, [up(1, { events: [event(0, START, 'elected')] })]);
  const load = (first, topic, text) => {
    for (let second = first; second < first + 1000; second += 1) {
      const time_ms = START + 1000 * second;
      const events = [event(second, time_ms, text ?? `${second}`, topic)];
      const messages = [message(second, time_ms, { term: second, arrives_in_ms: 1e7 })];
      feed(model, time_ms, [up(1, { events, messages, samples: [{ time_ms }] })]);
    }
  };
  load(1, 'commit');
  load(1001, 'election', 'times out');
  assert.equal(texts(model)[0], 'elected');
  load(2001, 'election');
  assert.equal(texts(model).length, EVENTS_MAX);
  assert.equal(model.frame(START + 3_000_000).messages.length, FLIGHTS_MAX);
  assert.equal(model.servers[0].samples.length, 600);
});
