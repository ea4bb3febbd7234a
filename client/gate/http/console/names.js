// One page of one level of names. A page is one listing, however many keys the store has.
import {Failure, json, request} from './api.js';
import {compare, fromJson, nameOf, parseName, toHex} from './bytes.js';
import {button, element, errorLine, faint, hasLostFocus, row, stack, textOfError} from './dom.js';
import {DELIMITERS, currentPlace, foldersOf, linkTo} from './place.js';
import {limitText, reachesAll, reachesSome, readRights, user} from './user.js';

const PAGE_NAMES = 100;

/** @typedef {import('./place.js').Place} Place */

/** @param {Uint8Array} prefix */
const linkToFolder = (prefix) => linkTo({prefix, cursors: [], key: null});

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
      linkTo({prefix: parseName(input.value), delimiter: select.value, cursors: [], key: null});
    if (link === location.hash) reload();
    location.hash = link;
  };
  return form;
}

/**
 * Tab stops at one name of the list, and these keys move between its names.
 * @param {KeyboardEvent} event
 */
function onListKey(event) {
  const links = [.../** @type {Element} */ (event.currentTarget).querySelectorAll('a')];
  const at = links.findIndex((link) => link === event.target);
  const to = {ArrowUp: at - 1, ArrowDown: at + 1, Home: 0, End: links.length - 1}[event.key];
  if (to === undefined || event.altKey) return;
  event.preventDefault();
  links[to]?.focus();
}

/** @param {Place} place @param {any} page */
function listOf(place, page) {
  const hidden = (foldersOf(place.prefix, place.delimiter).pop() || []).length;
  /** @type {{name: Uint8Array, isKey: boolean}[]} */
  const names = [
    ...(page.prefixes || []).map((/** @type {any} */ name) => ({name: fromJson(name)})),
    ...page.result.map((/** @type {any[]} */ [key]) => ({name: fromJson(key), isKey: true})),
  ];
  if (names.length === 0) {
    if (place.cursors.length > 0) return faint('There are no further keys.');
    if (!reachesAll(place.prefix)) return faint('There are no keys here that you may read.');
    return faint(place.prefix.length > 0 ? 'No key has this prefix.' : 'There are no keys yet.');
  }
  names.sort((a, b) => compare(a.name, b.name));
  const list = element('ul', {class: 'list'}, ...names.map(({name, isKey}) => {
    const label = element('span', {class: 'name'}, nameOf(name.subarray(hidden)) || nameOf(name));
    return element('li', {}, element('a', isKey
      ? {href: linkTo({key: name}), 'data-key': toHex(name)}
      : {href: linkToFolder(name), class: 'folder'}, label));
  }));
  list.onkeydown = onListKey;
  return list;
}

/** @param {Place} place @param {any} page */
function pageLinks({cursors}, page) {
  /** @type {[boolean, string, string[]][]} */
  const links = [
    [cursors.length > 1, 'First page', []],
    [cursors.length > 0, 'Previous page', cursors.slice(0, -1)],
    [page.more, 'Next page', [...cursors, page.cursor]],
  ];
  return row(...links.filter(([exists]) => exists).map(([, label, to]) =>
    element('a', {href: linkTo({cursors: to, key: null})}, label)));
}

export class NameList {
  /** @param {HTMLElement} pane */
  constructor(pane) {
    this.pane = pane;
    this.loading = new AbortController();
    this.link = ''; // This leads to the page of names that is drawn.
    this.shown = ''; // This stands for its content.
    this.isCutOff = false;
    this.create = element('a', {class: 'button end'}, 'New key');
    this.errors = stack();
    this.body = element('div', {class: 'stack page', tabindex: '-1'});
    this.body.addEventListener('focusin', () => this.mark());
  }

  clear() {
    this.loading.abort();
    this.link = '';
    this.pane.replaceChildren();
  }

  /** @param {Place} place */
  begin(place) {
    const focused = this.pane.contains(document.activeElement) ? document.activeElement : null;
    this.link = linkTo({key: null});
    this.shown = '';
    this.create.href = linkTo({key: new Uint8Array()});
    this.create.hidden = true;
    this.errors.replaceChildren();
    this.body.replaceChildren(faint('Loading…'));
    this.pane.replaceChildren(row(crumbs(place), this.create), search(place, () => this.load()),
      this.errors, this.body);
    if (focused) (document.getElementById(focused.id) || this.body).focus();
  }

  /** Show the current place's names, as they are now. */
  async load() {
    const place = currentPlace();
    this.loading.abort();
    this.loading = new AbortController();
    const signal = this.loading.signal;
    if (this.link !== linkTo({key: null})) this.begin(place);
    this.isCutOff = false;
    this.mark();
    try {
      const [page] = await Promise.all([request('keys', {
        prefix: place.prefix, delimiter: place.delimiter || undefined, keys_only: 'true',
        limit: `${PAGE_NAMES}`, cursor: place.cursors[place.cursors.length - 1],
      }, {signal}, json), readRights(signal)]);
      if (!signal.aborted) this.show(place, page);
    } catch (error) {
      if (signal.aborted) return;
      this.isCutOff = error instanceof Failure && (error.status === 0 || error.status >= 500);
      if (this.shown === '') this.body.replaceChildren();
      const text = `${this.shown && 'These names may be out of date. '}${textOfError(error)}`;
      if (this.errors.firstChild?.textContent === text) return;
      this.errors.replaceChildren(errorLine(text), row(button('Try again', () => this.load())));
    }
  }

  /** @param {Place} place @param {any} page */
  show(place, page) {
    const focused = document.activeElement;
    const hadFocus = this.body.contains(focused) || this.errors.contains(focused);
    const found = JSON.stringify([page.prefixes, page.result, page.more, user.prefixes]);
    const isAllowed = reachesSome(place.prefix);
    this.errors.replaceChildren();
    this.create.hidden = !isAllowed || user.isReader;
    // Equal names stay in place, so that a click that is under way still hits its link.
    if (found !== this.shown) {
      this.shown = found;
      this.body.replaceChildren(...(isAllowed
        ? [listOf(place, page), faint(reachesAll(place.prefix) ? '' : limitText()),
          pageLinks(place, page)]
        : [errorLine(`Permission denied. ${limitText()}`)]));
      this.mark();
    }
    if (!hadFocus || !(hasLostFocus() || focused === this.body)) return;
    const href = focused?.getAttribute('href');
    const same = [...this.body.querySelectorAll('a')].find((link) => link.hash === href);
    if (same) same.focus();
    else this.focus();
  }

  /** Mark the chosen key, and the name at which Tab stops. */
  mark() {
    const key = currentPlace().key;
    const links = [...this.body.querySelector('ul')?.querySelectorAll('a') || []];
    const chosen = links.find((link) => key && link.dataset.key === toHex(key));
    const stop = links.find((link) => link === document.activeElement) || chosen ||
      links.find((link) => link.getAttribute('tabindex') === '0') || links[0];
    for (const link of links) {
      link.ariaCurrent = link === chosen ? 'true' : null;
      link.tabIndex = link === stop ? 0 : -1;
    }
  }

  focus() {
    const stop = /** @type {HTMLElement | null} */ (this.body.querySelector('[tabindex="0"]'));
    (stop || this.body).focus();
  }
}
