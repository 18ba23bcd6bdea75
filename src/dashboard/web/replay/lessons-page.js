// The entry of `lessons.html`, which has the files of all lessons embedded in it.

import { html } from '../shared/dom.js';
import { createThemeButton } from '../shared/theme.js';
import { createLessons } from './lessons.js';

/** @type {Record<string, unknown>} */
const files = JSON.parse(document.getElementById('lessons')?.textContent ?? '');
const main = html('main', { class: 'replay-main' });
const title = html('h1', {}, html('a', { href: '#lessons' }, document.title));
document.body.classList.add('replay-page');
document.body.append(html('header', { class: 'top-bar' }, title, createThemeButton()), main);

const lessons = createLessons(main, {
  load: (name) => Promise.resolve(files[name]),
  subject: 'the Raft code of a real key-value server',
});
addEventListener('hashchange', () => lessons.show(location.hash));
lessons.show(location.hash);
