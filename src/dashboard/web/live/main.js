// The live page. Reports flow from `net/` into `model/`, which `views/` draw at each animation
// frame. `protocol.js` describes the reports.

import { createCharts } from '../panels/charts.js';
import { createLessons } from '../replay/lessons.js';
import { logIn } from './login.js';
import { ClusterModel } from './model/cluster.js';
import { POLL_MS } from './model/server.js';
import { judge } from './model/verdict.js';
import { Connection } from './net/connection.js';
import { ApiError, request } from './net/http.js';
import { createPoller } from './net/poller.js';
import { createClusterView } from './views/cluster.js';
import { createGate } from './views/gate.js';
import { Shell, parseHash } from './views/shell.js';

const INTERVALS_MS = { cluster: POLL_MS, metrics: 1000, lessons: null };
/** The browser often shares its processor with the servers, so it draws 30 frames a second. */
const FRAME_MS_MIN = 28;
const REDUCED_MOTION = matchMedia('(prefers-reduced-motion: reduce)');

const gate = createGate();
const shell = new Shell(gate.element);
const model = new ClusterModel();
const charts = createCharts(shell.views.metrics);
const lessons = createLessons(shell.views.lessons);
const poller = createPoller(poll, () => (isAdmitted ? INTERVALS_MS[tab] : null));

let { tab } = parseHash(location.hash);
let isAdmitted = false;
let animation = 0;
let drawnAt = 0;
/** It exists from the first login on.
 * @type {{connection: Connection, view: ReturnType<typeof createClusterView>} | null} */
let live = null;

addEventListener('hashchange', navigate);
gate.explain('Connecting…', '');
navigate();
void admit(null);

/** @returns {void} */
function navigate() {
  const target = parseHash(location.hash);
  tab = target.tab;
  showTab();
  if (tab === 'lessons') lessons.show(target.lesson, target.caption);
  else lessons.hide();
}

/** @returns {void} */
function showTab() {
  shell.show(tab, isAdmitted);
  poller.wake();
  drawnAt = -Infinity;
  draw();
}

/**
 * @param {string | null} reason Why an earlier login has ended.
 * @returns {Promise<void>}
 */
async function admit(reason) {
  const { home, user, credentials } = await logIn(live?.connection.relayUrl ?? '', gate, reason);
  if (!live) {
    const connection = new Connection(location.href, home, {
      request,
      now: Date.now,
      onReport: (report, isDirect, sentAt) =>
        model.ingest(report, { isDirect, sentAt, now: Date.now() }),
    });
    const view = createClusterView(shell.views.cluster, model, connection, poller.wake);
    live = { connection, view };
  }
  live.connection.credentials = credentials;
  shell.showUser(credentials && user);
  isAdmitted = true;
  showTab();
}

/** @returns {Promise<void>} */
async function poll() {
  if (!live) return;
  try {
    await live.connection.poll(tab === 'metrics');
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    isAdmitted = false;
    shell.showUser(null);
    gate.explain('Connecting…', '');
    showTab();
    void admit(live.connection.credentials ? error.message : null);
    return;
  }
  if (live.connection.problem) model.lose(Date.now());
  if (tab === 'metrics') charts.render(model.servers, Date.now());
}

/** @returns {void} */
function draw() {
  cancelAnimationFrame(animation);
  if (!live || !isAdmitted || tab === 'lessons') return;
  animation = requestAnimationFrame(draw);
  const isAnimated = tab === 'cluster' && !REDUCED_MOTION.matches;
  if (performance.now() - drawnAt < (isAnimated ? FRAME_MS_MIN : POLL_MS)) return;
  drawnAt = performance.now();
  const now = Date.now();
  const frame = model.frame(now);
  const verdict = judge(frame);
  shell.showVerdict(model.name, verdict);
  shell.problems.render(frame, model);
  shell.showConnection(live.connection, now - model.updatedAt);
  if (tab === 'cluster') live.view.render(frame, verdict.leader);
}
