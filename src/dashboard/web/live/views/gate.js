// What stands in for the cluster until it may be shown: the login form, or an explanation.

import { html, setAttributes, setText } from '../../shared/dom.js';

/** @import {Credentials} from '../net/http.js' */

/**
 * @typedef {object} Gate
 * @property {HTMLElement} element
 * @property {(title: string, text: string) => void} explain
 * @property {() => void} reset Forgets the user's name.
 * @property {(error: string | null) => Promise<Credentials>} askForLogin
 */

/** @returns {Gate} */
export function createGate() {
  const [heading, explanation] = [html('h2'), html('p', { class: 'muted', role: 'status' })];
  const user = html('input', {
    name: 'user', value: 'default', autocomplete: 'username', autocapitalize: 'none',
  });
  const password = html('input', {
    name: 'password', type: 'password', autocomplete: 'current-password',
  });
  const alert = html('p', { class: 'gate-error', role: 'alert' });
  const origin = location.protocol === 'https:'
    ? [html('code', {}, 'run_cluster.sh --secure'), ' prints which file has the password. ']
    : ['This connection has no TLS, so the password is sent unencrypted. '];
  const form = html('form', { hidden: true },
    html('label', {}, 'User', user), html('label', {}, 'Password', password), alert,
    html('button', { class: 'primary' }, 'Log in'),
    html('p', { class: 'muted' }, ...origin, 'This page forgets it when you reload or leave.'));
  /** @type {(credentials: Credentials) => void} */
  let submit = () => {};
  form.addEventListener('submit', (event) => {
    event.preventDefault();
    setText(alert, '');
    submit({ user: user.value.trim(), password: password.value });
    password.value = '';
  });

  /** @type {Gate['explain']} */
  function explain(title, text) {
    setText(heading, title);
    setText(explanation, text);
    setAttributes(form, { hidden: true });
  }

  return {
    element: html('section', { class: 'card gate', 'data-gate': true }, heading, explanation, form),
    explain,
    reset() {
      form.reset();
      explain('Connecting…', '');
    },
    askForLogin(error) {
      explain('Log in', 'This cluster needs a user who may run STATUS or INFO.');
      setText(alert, error ? sentence(error) : '');
      setAttributes(form, { hidden: false });
      password.focus();
      return new Promise((resolve) => (submit = resolve));
    },
  };
}

/**
 * @param {string} text A server's error, which starts in lower case.
 * @returns {string}
 */
export function sentence(text) {
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith('.') ? '' : '.');
}
