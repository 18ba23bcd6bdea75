// The problems of all servers that answer: their number in the top bar, which opens the list.
// The list lies between the top bar and the view, so that it covers nothing.

import { html, setAttributes, setText } from '../../shared/dom.js';

/** @import {Frame} from '../../shared/types.js' */
/** @import {ClusterModel} from '../model/cluster.js' */

export function createProblems() {
  const element = html('button', { type: 'button', class: 'problems-count', hidden: true });
  const list = html('ul', { class: 'problems', 'aria-label': 'Problems', tabindex: 0 });

  /** @type {(isOpen: boolean) => void} */
  function setOpen(isOpen) {
    if (!isOpen && document.activeElement === list) element.focus();
    list.hidden = !isOpen;
    setAttributes(element, { 'aria-expanded': String(isOpen) });
  }

  function hide() {
    element.hidden = true;
    setOpen(false);
  }

  hide();
  element.addEventListener('click', () => setOpen(Boolean(list.hidden)));
  addEventListener('keydown', ({ key }) => key === 'Escape' && setOpen(false));

  /** @type {(frame: Frame, model: ClusterModel) => void} */
  function render(frame, model) {
    const problems = frame.servers.filter(({ condition }) => condition === 'up').flatMap(({ id }) =>
      (model.server(id)?.report?.problems ?? []).map((problem) => ({ ...problem, id })));
    const count = problems.filter(({ severity }) => severity !== 'notice').length;
    const worst = ['error', 'warning'].find((it) => problems.some((p) => p.severity === it));
    setAttributes(element, { hidden: problems.length === 0, 'data-severity': worst });
    if (problems.length === 0) setOpen(false);
    setText(element, count === 0 ? 'Notices' : `${count} ${count === 1 ? 'problem' : 'problems'}`);
    while (list.children.length > problems.length) list.lastElementChild?.remove();
    while (list.children.length < problems.length) {
      list.append(html('li', {}, html('strong'), html('p'), html('p', { class: 'muted' })));
    }
    problems.forEach(({ id, kind, severity, what, advice }, position) => {
      const parts = list.children[position].children;
      [`n${id}: ${kind} (${severity})`, what, advice].forEach((it, at) => setText(parts[at], it));
    });
  }

  return { element, list, render, hide };
}
