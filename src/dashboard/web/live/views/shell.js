// The frame of the page: the top bar with the tabs and the verdict, and the connection's banner.

import { html, setAttributes, setText } from '../../shared/dom.js';
import { formatDuration } from '../../shared/format.js';
import { createThemeButton } from '../../shared/theme.js';
import { createProblems } from './problems.js';

/** @import {Verdict} from '../model/verdict.js' */
/** @import {Connection} from '../net/connection.js' */
/** @typedef {'cluster' | 'metrics' | 'lessons'} Tab */

/** @type {Record<Tab, string>} */
const TABS = { cluster: 'Cluster', metrics: 'Metrics', lessons: 'Lessons' };
const SIGNS = { ok: '✓', warn: '!', danger: '✕' };

export class Shell {
  /** @type {Record<Tab, HTMLElement>} */
  views = { cluster: view('cluster'), metrics: view('metrics'), lessons: view('lessons') };
  problems = createProblems();
  #links = Object.entries(TABS).map(([tab, label]) => html('a', { href: `#${tab}` }, label));
  #name = html('span', { class: 'cluster-name muted' });
  #sign = html('span', { class: 'verdict-sign', 'aria-hidden': 'true' });
  #verdict = html('span', { role: 'status', 'data-verdict': true });
  #relay = html('span', { class: 'muted', 'data-relay': true });
  #status = html('div', { class: 'verdict' }, this.#sign, this.#verdict);
  #logout = html('button', { type: 'button', hidden: true });
  #problem = html('span', { role: 'alert' });
  #age = html('span');
  #pages = html('span');
  #banner = html('p', { class: 'banner', 'data-banner': true, hidden: true },
    this.#problem, this.#age, this.#pages);
  #gate;

  /**
   * @param {HTMLElement} gate
   * @param {() => void} onLogOut
   */
  constructor(gate, onLogOut) {
    this.#gate = gate;
    this.#logout.addEventListener('click', onLogOut);
    document.getElementById('loading')?.remove();
    document.body.append(
      html('header', { class: 'top-bar' },
        html('h1', {}, 'Raft'), this.#name,
        html('nav', { class: 'tabs', 'aria-label': 'Views' }, ...this.#links),
        this.#status, this.problems.element,
        html('div', { class: 'top-bar-end' }, this.#relay, this.#logout, createThemeButton())),
      this.#banner, this.problems.list,
      html('main', {}, gate, ...Object.values(this.views)));
  }

  /**
   * @param {Tab} tab
   * @param {boolean} isAdmitted Otherwise the gate stands in for all but the lessons.
   * @returns {void}
   */
  show(tab, isAdmitted) {
    const isLive = isAdmitted && tab !== 'lessons';
    for (const link of this.#links) {
      setAttributes(link, { 'aria-current': link.hash === `#${tab}` && 'page' });
    }
    this.#gate.hidden = isAdmitted || tab === 'lessons';
    for (const [name, element] of Object.entries(this.views)) {
      element.hidden = name !== tab || !this.#gate.hidden;
      // A modal dialog blocks the whole page, even while it is invisible.
      if (element.hidden) for (const dialog of element.querySelectorAll('dialog')) dialog.close();
    }
    this.#status.hidden = this.#relay.hidden = !isLive;
    if (!isLive) this.#banner.hidden = true;
    if (!isLive) this.problems.hide();
  }

  /**
   * @param {string | null} user
   * @returns {void}
   */
  showUser(user) {
    setAttributes(this.#logout, { hidden: user === null, title: user && `Logged in as ${user}` });
    setText(this.#logout, 'Log out');
  }

  /**
   * @param {string} cluster
   * @param {Verdict} verdict
   * @returns {void}
   */
  showVerdict(cluster, { level, text }) {
    // A generated id ends in random digits, which say nothing to a reader.
    setText(this.#name, cluster.replace(/-[0-9a-f]{16}$/, ''));
    setAttributes(this.#name, { title: `The cluster's id is ${cluster}` });
    setText(this.#sign, SIGNS[level]);
    setText(this.#verdict, text);
    setAttributes(this.#status, { 'data-level': level, title: text });
  }

  /**
   * @param {Connection} connection
   * @param {number} ageMs Of the last report.
   * @returns {void}
   */
  showConnection({ problem, homeId, relayId, otherPages }, ageMs) {
    const isAway = relayId !== homeId;
    const relay = isAway ? `via n${relayId}, since n${homeId} is not available` : `via n${relayId}`;
    setText(this.#relay, problem ? 'not connected' : relay);
    setAttributes(this.#relay, {
      'data-is-away': isAway && !problem,
      title: `n${homeId} has served this page. If it fails, the page asks another server.`,
    });
    setAttributes(this.#banner, { hidden: !problem });
    setText(this.#problem, problem ? `No server answers (${problem}). Trying again.` : '');
    if (!problem) return this.#pages.replaceChildren();
    const age = formatDuration(Math.max(1000, Math.round(ageMs / 1000) * 1000));
    setText(this.#age, Number.isFinite(ageMs) ? `What you see is ${age} old.` : '');
    // A script cannot tell a dead server from a certificate that the browser does not trust.
    if (location.protocol === 'https:' && otherPages.length > 0 && !this.#pages.firstChild) {
      const links = otherPages.map(({ id, url }) => html('a', { href: url }, `n${id}`));
      this.#pages.append('The browser may not trust the other certificates. Open', ...links);
    }
  }
}

/**
 * @param {string} hash Such as `#lessons/election/3`.
 * @returns {Tab}
 */
export function tabOf(hash) {
  const [tab] = hash.slice(1).split('/');
  return tab === 'metrics' || tab === 'lessons' ? tab : 'cluster';
}

/**
 * @param {Tab} tab
 * @returns {HTMLElement}
 */
function view(tab) {
  return html('div', { class: `view view-${tab}`, 'data-view': tab, hidden: true });
}
