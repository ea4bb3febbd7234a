// The console of kvgate: draws the place that the address holds, and asks for a login if needed.
import {gateway, json, logIn, request} from './api.js';
import {nameOf} from './bytes.js';
import {button, element, faint, row, textOfError} from './dom.js';
import {drafts} from './editor.js';
import {KeyView, showNewKey} from './key.js';
import {markKey, showNames} from './names.js';
import {currentPlace, linkTo} from './place.js';

const RETRY_MS = 2000;

/** @param {string} id */
const byId = (id) => /** @type {HTMLInputElement} */ (document.getElementById(id));

let listing = new AbortController();
let viewing = new AbortController();

// This is the link of the page that is listed, or is being listed. It is empty after a failure.
let listed = '';

async function list() {
  listing.abort();
  listing = new AbortController();
  const signal = listing.signal;
  listed = linkTo({key: null});
  const isListed = await showNames(byId('names'), currentPlace(), signal, list);
  if (signal.aborted) return;
  if (!isListed) listed = '';
}

function draw() {
  const {key, prefix} = currentPlace();
  const pane = byId('key');
  if (byId('main').hidden) return;
  viewing.abort();
  viewing = new AbortController();
  if (listed !== linkTo({key: null})) list();
  markKey(byId('names'), key);
  byId('main').classList.toggle('has-key', key !== null);
  document.title = `${nameOf(key || prefix) || 'All keys'} – kv console`;
  pane.replaceChildren(element('a', {class: 'back', href: linkTo({key: null})}, '‹ Keys'));
  if (!key) {
    pane.append(faint('Choose a key to see its value, its place and its history.'));
  } else if (key.length === 0) {
    showNewKey(pane, prefix, list);
  } else {
    new KeyView(pane, key, viewing.signal, list).heading.focus();
  }
}

function askForLogin() {
  if (byId('main').hidden) return;
  listing.abort();
  viewing.abort();
  byId('main').hidden = true;
  byId('login').hidden = false;
  byId('user').focus();
}

byId('login').onsubmit = async (event) => {
  event.preventDefault();
  const user = byId('user').value.trim();
  logIn(user, byId('password').value);
  byId('password').value = '';
  try {
    await request('keys', {limit: '1', keys_only: 'true'}, {}, json);
  } catch (error) {
    byId('refusal').textContent = textOfError(error);
    byId('password').focus();
    return;
  }
  // A reload forgets the password, and all that the user has seen.
  byId('account').replaceChildren(row(user, button('Log out', () => location.reload())));
  byId('refusal').textContent = '';
  byId('login').hidden = true;
  byId('main').hidden = false;
  listed = '';
  draw();
};

gateway.addEventListener('login', askForLogin);
gateway.addEventListener('lost', () => {
  const text = 'No connection to the gateway. Trying again…';
  if (byId('connection').textContent !== text) byId('connection').textContent = text;
});
gateway.addEventListener('reached', () => byId('connection').replaceChildren());
setInterval(() => {
  const isLost = byId('connection').textContent !== '';
  if (listed === '' && isLost && !document.hidden && !byId('main').hidden) {
    request('keys', {limit: '1', keys_only: 'true'}, {}, json).then(list, () => {});
  }
}, RETRY_MS);
window.addEventListener('hashchange', draw);
window.addEventListener('beforeunload', (event) => {
  if (drafts.size > 0) event.preventDefault();
});
draw();
