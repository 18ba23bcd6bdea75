// The problems of all servers that answer: their number in the top bar, which opens the list.

import { html, setAttributes, setText } from '../../shared/dom.js';

/** @import {Frame} from '../../shared/types.js' */
/** @import {ClusterModel} from '../model/cluster.js' */

/** @returns {{element: HTMLElement, render: (frame: Frame, model: ClusterModel) => void}} */
export function createProblems() {
  const [summary, list] = [html('summary'), html('ul', { class: 'card' })];
  const element = html('details', { class: 'problems', hidden: true }, summary, list);

  /** @type {(frame: Frame, model: ClusterModel) => void} */
  function render(frame, model) {
    const problems = frame.servers.filter(({ condition }) => condition === 'up').flatMap(({ id }) =>
      (model.server(id)?.report?.problems ?? []).map((problem) => ({ ...problem, id })));
    const count = problems.filter(({ severity }) => severity !== 'notice').length;
    const worst = ['error', 'warning'].find((it) => problems.some((p) => p.severity === it));
    setAttributes(element, { hidden: problems.length === 0, 'data-severity': worst });
    setText(summary, count === 0 ? 'Notices' : `${count} ${count === 1 ? 'problem' : 'problems'}`);
    while (list.children.length > problems.length) list.lastElementChild?.remove();
    while (list.children.length < problems.length) {
      list.append(html('li', {}, html('strong'), html('p'), html('p', { class: 'muted' })));
    }
    problems.forEach(({ id, kind, severity, what, advice }, position) => {
      const parts = list.children[position].children;
      [`n${id}: ${kind} (${severity})`, what, advice].forEach((it, at) => setText(parts[at], it));
    });
  }

  return { element, render };
}
