// The console of kvgate: draws the place that the address holds, and asks for a login if needed.
import {gateway, logIn, logOut} from './api.js';
import {nameOf, toHex} from './bytes.js';
import {
  button, byId, element, faint, guardDoubleClicks, hasLostFocus, holding, pause, row, textOfError,
} from './dom.js';
import {drafts} from './editor.js';
import {KeyView, showNewKey} from './key.js';
import {NameList} from './names.js';
import {currentPlace, linkTo} from './place.js';
import {readRights} from './user.js';
import {forgetOutcomes, pending, showFailures} from './writes.js';

const RETRY_MS = 2000;

const names = new NameList(byId('names'));
let viewing = new AbortController();

// The drafts belong to this user. The name is empty until somebody has logged in.
let owner = '';

// An address that is opened before a login belongs to the next user who logs in, and to no later
// one. This number tells these periods apart.
let visit = Math.random();

function list() {
  if (!byId('main').hidden) names.load();
}

// The address names a key, and outlives a login in the tab's history. So it has an owner too.
// Return false if it is some user's, and nobody has logged in yet.
function claimAddress() {
  const state = history.state;
  const isForeign = state.owner === '' ? owner !== '' && state.visit !== visit
    : state.owner !== owner;
  if (owner !== '') history.replaceState({owner}, '', isForeign ? '#' : location.href);
  return owner !== '' || !isForeign;
}

function draw() {
  if (history.state === null) history.replaceState({owner: '', visit}, '');
  if (byId('main').hidden) return;
  if (!claimAddress()) {
    // This is a reload. The gateway's refusal brings the login, unless it needs none any more.
    readRights().then(() => history.replaceState(null, ''), () => pause(RETRY_MS, viewing.signal))
      .then(draw);
    return;
  }
  const {key, prefix} = currentPlace();
  const pane = byId('key');
  viewing.abort();
  viewing = new AbortController();
  const signal = viewing.signal;
  const write = key && pending.get(toHex(key));
  byId('main').classList.toggle('has-key', key !== null);
  document.title = `${nameOf(key || prefix) || 'All keys'} – kv console`;
  pane.replaceChildren(element('a', {class: 'back', href: linkTo({key: null})}, '‹ Keys'));
  showFailures();
  list();
  if (!key) {
    pane.append(faint('Choose a key to see its value, its place and its history.'));
    if (hasLostFocus()) names.focus();
  } else if (write) {
    // The outcome decides whether there is still a draft, and what the value is.
    pane.append(faint('Waiting for the answer to your last change…'));
    write.then(() => setTimeout(() => signal.aborted || draw()));
  } else if (key.length === 0) {
    showNewKey(pane, prefix, signal, list);
  } else {
    new KeyView(pane, key, signal, list).heading.focus();
  }
}

/**
 * Nothing that the last user has seen stays in the page.
 * @param {string} reason
 */
function askForLogin(reason) {
  if (byId('main').hidden) return;
  if (owner !== '') visit = Math.random();
  logOut();
  viewing.abort();
  names.clear();
  for (const id of ['key', 'account']) byId(id).replaceChildren();
  document.title = 'kv console';
  byId('refusal').textContent = reason;
  byId('main').hidden = byId('outcomes').hidden = true;
  byId('login').hidden = false;
  byId('user').focus();
}

// A reload forgets the password, and all that the user has seen. The user may still call it off.
function leave() {
  history.replaceState(null, '', '#');
  draw();
  location.reload();
}

byId('login').onsubmit = async (event) => {
  event.preventDefault();
  if (byId('user').readOnly) return; // A login is on its way.
  const name = byId('user').value.trim();
  logIn(name, byId('password').value);
  byId('password').value = '';
  const failure = await holding(byId('login'), readRights).catch(textOfError);
  byId('refusal').textContent = failure || '';
  if (failure) return byId('password').focus();
  if (owner !== '' && owner !== name) {
    drafts.clear();
    forgetOutcomes();
  }
  owner = name;
  byId('account').replaceChildren(row(name, button('Log out', leave)));
  byId('login').hidden = true;
  byId('main').hidden = byId('outcomes').hidden = false;
  draw();
};

gateway.addEventListener('login', () => askForLogin(owner === ''
  ? names.shown && 'The gateway now requires a login.'
  : 'Your login has ended, because the password was changed or the user removed. Log in again.'));
// The browser may keep a page that is left, and show it again after Back, even after a logout.
window.addEventListener('pagehide', (event) => {
  if (!event.persisted) return;
  if (owner !== '') askForLogin('Your login ended when you left this page.');
  visit = Math.random();
});
gateway.addEventListener('lost', () => {
  const text = 'No connection to the gateway. Trying again…';
  if (byId('connection').textContent !== text) byId('connection').textContent = text;
});
gateway.addEventListener('reached', () => byId('connection').replaceChildren());
setInterval(() => {
  if (names.isCutOff && !document.hidden) list();
}, RETRY_MS);
window.addEventListener('focus', list);
window.addEventListener('hashchange', draw);
// A link to the current place changes no address, but the user expects it to read the keys again.
document.addEventListener('click', (event) => {
  if (/** @type {Element} */ (event.target).closest('a')?.hash === location.hash) list();
});
window.addEventListener('beforeunload', (event) => {
  if (drafts.size + pending.size > 0) event.preventDefault();
});
const [loading] = /** @type {PerformanceNavigationTiming[]} */ (
  performance.getEntriesByType('navigation'));
// Whoever reloads an address that has no owner opens it anew.
if (loading?.type === 'reload' && history.state?.owner === '') history.replaceState(null, '');
guardDoubleClicks();
draw();
