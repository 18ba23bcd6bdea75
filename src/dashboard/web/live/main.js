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
import { createLessonLoader } from './net/lessons.js';
import { createPoller } from './net/poller.js';
import { createClusterView } from './views/cluster.js';
import { createGate } from './views/gate.js';
import { Shell, tabOf } from './views/shell.js';

const INTERVALS_MS = { cluster: POLL_MS, metrics: 1000, lessons: null };
/** The browser often shares its processor with the servers, so it draws 30 frames a second. */
const FRAME_MS_MIN = 28;
const REDUCED_MOTION = matchMedia('(prefers-reduced-motion: reduce)');

const gate = createGate();
const shell = new Shell(gate.element, () => logOut(null));
const lessons = createLessons(shell.views.lessons, {
  load: createLessonLoader(),
  subject: 'the same Raft code that this cluster uses',
});
const poller = createPoller(poll, () => (live ? INTERVALS_MS[tab] : null));

let tab = tabOf(location.hash);
let animation = 0;
let drawnAt = 0;
/** The server that has sent this page. @type {number | undefined} */
let homeId;
/** All that the page has of the present user. @type {ReturnType<typeof createLive> | null} */
let live = null;

addEventListener('hashchange', navigate);
// The browser may keep a page for its Back button.
addEventListener('pagehide', () => live?.connection.credentials && logOut(null));
gate.explain('Connecting…', '');
navigate();
void admit('', null);

/** @returns {void} */
function navigate() {
  tab = tabOf(location.hash);
  showTab();
  if (tab === 'lessons') lessons.show(location.hash);
  else lessons.hide();
}

/** @returns {void} */
function showTab() {
  shell.show(tab, live !== null);
  poller.wake();
  drawnAt = -Infinity;
  draw();
}

/**
 * @param {string} serverUrl
 * @param {string | null} reason Why an earlier login has ended.
 * @returns {Promise<void>}
 */
async function admit(serverUrl, reason) {
  const { home, user, credentials } = await logIn(serverUrl, gate, reason);
  homeId ??= home.server;
  live = createLive({ ...home, server: homeId });
  live.connection.credentials = credentials;
  shell.showUser(credentials && user);
  showTab();
}

/**
 * Each login gets its own, so that even a late reply to one user cannot reach the next.
 * @param {import('./protocol.js').Session} home
 */
function createLive(home) {
  const model = new ClusterModel();
  const connection = new Connection(location.href, home, {
    request,
    now: Date.now,
    onReport: (report, isDirect, sentAt) =>
      model.ingest(report, { isDirect, sentAt, now: Date.now() }),
  });
  const view = createClusterView(shell.views.cluster, model, connection, poller.wake);
  return { model, connection, view, charts: createCharts(shell.views.metrics) };
}

/**
 * A reload would forget the user too, but it needs the page's own server, which may be down.
 * @param {string | null} reason
 * @returns {void}
 */
function logOut(reason) {
  if (!live) return;
  const { relayUrl } = live.connection;
  live = null;
  for (const view of [shell.views.cluster, shell.views.metrics]) view.replaceChildren();
  showStatus(new ClusterModel());
  shell.showUser(null);
  gate.reset();
  showTab();
  void admit(relayUrl, reason);
}

/** @returns {Promise<void>} */
async function poll() {
  if (!live) return;
  const { connection, model, charts } = live;
  try {
    await connection.poll(tab === 'metrics');
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    if (connection === live?.connection) logOut(connection.credentials ? error.message : null);
    return;
  }
  if (connection.problem) model.lose(Date.now());
  if (tab === 'metrics') charts.render(model.servers, Date.now());
}

/**
 * Fills the top bar.
 * @param {ClusterModel} model
 */
function showStatus(model) {
  const frame = model.frame(Date.now());
  const verdict = judge(frame);
  shell.showVerdict(model.name, verdict);
  shell.problems.render(frame, model);
  return { frame, leader: verdict.leader };
}

/** @returns {void} */
function draw() {
  cancelAnimationFrame(animation);
  if (!live || tab === 'lessons') return;
  animation = requestAnimationFrame(draw);
  const isAnimated = tab === 'cluster' && !REDUCED_MOTION.matches;
  if (performance.now() - drawnAt < (isAnimated ? FRAME_MS_MIN : POLL_MS)) return;
  drawnAt = performance.now();
  const { frame, leader } = showStatus(live.model);
  shell.showConnection(live.connection, Date.now() - live.model.updatedAt);
  if (tab === 'cluster') live.view.render(frame, leader);
}
