// One page of one level of names. A page is one request, however many keys the store has.
import {json, request} from './api.js';
import {compare, fromJson, nameOf, parseName, toHex} from './bytes.js';
import {button, element, errorLine, faint, row, stack, textOfError} from './dom.js';
import {DELIMITERS, currentPlace, foldersOf, linkTo} from './place.js';

const PAGE_NAMES = 100;

/** @typedef {import('./place.js').Place} Place */

/** @param {Uint8Array} prefix */
const linkToFolder = (prefix) => linkTo({prefix, cursor: '', key: null});

/** @param {Place} place */
function crumbs(place) {
  const folders = foldersOf(place.prefix, place.delimiter);
  const links = folders.map((folder, i) => element('a', {class: 'name', href: linkToFolder(folder)},
    nameOf(folder.subarray(i > 0 ? folders[i - 1].length : 0))));
  const all = element('a', {href: linkToFolder(new Uint8Array())}, 'All keys');
  return element('div', {class: 'crumbs'}, all, ...links);
}

/** @param {Place} place @param {() => void} reload */
function search(place, reload) {
  const input = element('input', {
    id: 'search', type: 'search', class: 'name', placeholder: 'Prefix', 'aria-label': 'Prefix',
    autocapitalize: 'none', autocomplete: 'off', spellcheck: 'false', value: nameOf(place.prefix),
  });
  const select = element('select', {id: 'delimiter', 'aria-label': 'The end of a level'},
    ...DELIMITERS.map((value) => element('option', {value}, value ? `by ${value}` : 'flat')));
  const form = element('form', {class: 'row', role: 'search'},
    input, select, element('button', {id: 'go'}, 'Go'));
  select.value = place.delimiter;
  form.onsubmit = select.onchange = (event) => {
    event.preventDefault();
    const link =
      linkTo({prefix: parseName(input.value), delimiter: select.value, cursor: '', key: null});
    if (link === location.hash) reload();
    location.hash = link;
  };
  return form;
}

/** @param {Place} place @param {any} page */
function list(place, page) {
  const hidden = (foldersOf(place.prefix, place.delimiter).pop() || []).length;
  /** @type {{name: Uint8Array, isKey: boolean}[]} */
  const names = [
    ...(page.prefixes || []).map((/** @type {any} */ name) => ({name: fromJson(name)})),
    ...page.result.map((/** @type {any[]} */ [key]) => ({name: fromJson(key), isKey: true})),
  ];
  if (names.length === 0 && place.cursor) return faint('There are no further keys.');
  if (names.length === 0 && place.prefix.length > 0) return faint('No key has this prefix.');
  if (names.length === 0) return faint('There are no keys yet, or none that you may read.');
  names.sort((a, b) => compare(a.name, b.name));
  return element('ul', {class: 'list'}, ...names.map(({name, isKey}) => {
    const label = element('span', {class: 'name'}, nameOf(name.subarray(hidden)) || nameOf(name));
    return element('li', {}, element('a', isKey
      ? {href: linkTo({key: name}), 'data-key': toHex(name)}
      : {href: linkToFolder(name), class: 'folder'}, label));
  }));
}

/** @param {HTMLElement} pane @param {Uint8Array | null} key */
export function markKey(pane, key) {
  pane.querySelectorAll('a[data-key]').forEach((link) => {
    link.ariaCurrent = key && link.getAttribute('data-key') === toHex(key) ? 'true' : null;
  });
}

/** @param {Place} place @param {any} page */
function pageLinks(place, page) {
  const links = [];
  if (place.cursor) links.push(element('a', {href: linkToFolder(place.prefix)}, 'First page'));
  if (page.more) {
    links.push(element('a', {href: linkTo({cursor: page.cursor, key: null})}, 'Next page'));
  }
  return links;
}

/**
 * Return whether the names could be read. They are read again whenever the window gets the focus.
 * @param {HTMLElement} pane @param {Place} place @param {AbortSignal} signal
 * @param {() => void} reload
 */
export async function showNames(pane, place, signal, reload) {
  const body = stack(faint('Loading…'));
  const pages = element('span', {class: 'row end'});
  const actions = row(pages);
  const focused = pane.contains(document.activeElement) ? document.activeElement : null;
  pane.replaceChildren(crumbs(place), search(place, reload), body, actions);
  const control = focused && document.getElementById(focused.id);
  if (control) control.focus();
  let shown = '';
  // Equal names stay in place, so that the click that has brought the focus still hits its link.
  async function load() {
    const page = await request('keys', {
      prefix: place.prefix, delimiter: place.delimiter || undefined, keys_only: 'true',
      limit: `${PAGE_NAMES}`, cursor: place.cursor || undefined,
    }, {signal}, json);
    const found = JSON.stringify([page.prefixes, page.result, page.more]);
    if (found === shown) return;
    shown = found;
    body.replaceChildren(list(place, page));
    pages.replaceChildren(...pageLinks(place, page));
    markKey(pane, currentPlace().key);
  }
  // After a failure the last names stay. The page's head tells of a lost connection.
  window.addEventListener('focus', () => load().catch(() => {}), {signal});
  try {
    await load();
    const first = body.querySelector('a');
    if (first && focused && document.activeElement === document.body) first.focus();
    return true;
  } catch (error) {
    shown = '';
    body.replaceChildren(errorLine(textOfError(error)), row(button('Try again', reload)));
    return false;
  } finally {
    // An earlier button would be pushed down by the names, so that a click could hit one of them.
    actions.prepend(element('a', {class: 'button', href: linkTo({key: new Uint8Array()})},
      'New key'));
  }
}
