// A key's recorded changes. The store reads all changes of the kept prefix for them, so they are
// fetched only on request, and after the user's own change.
import {Failure, stream} from './api.js';
import {fromJson, nameOf, toHex} from './bytes.js';
import {collectionOf, extentOf} from './collection.js';
import {button, element, errorLine, faint, notice, row, stack, textOfError} from './dom.js';
import {currentPlace, foldersOf} from './place.js';
import {user} from './user.js';
import {box, differenceOf, viewOf} from './value.js';

// Older changes are dropped beyond either limit.
const CHANGES_MAX = 200;
const BYTES_MAX = 32 * 1024 * 1024;

/** @typedef {import('./api.js').Entry} Entry */

/** @typedef {{time: string, what: string, value: Uint8Array | null, version?: string}} Change */

/** @param {Change} change */
const valueOf = (change) => change.value || new Uint8Array();

/**
 * Return the newest changes, newest first.
 * @param {Uint8Array} key @param {AbortSignal} signal
 */
async function fetchChanges(key, signal) {
  /** @type {Change[]} */
  const changes = [];
  let [bytes, dropped, isWhole] = [0, 0, false];
  /** @param {string} time @param {string} what @param {any} json @param {string} [version] */
  function add(time, what, json, version) {
    changes.unshift({time, what, version, value: json === undefined ? null : fromJson(json)});
    bytes += valueOf(changes[0]).length;
    for (; changes.length > CHANGES_MAX || bytes > BYTES_MAX; dropped++) {
      bytes -= valueOf(changes.splice(-1)[0]).length;
    }
  }
  await stream('history', {key, previous: 'true'}, signal, (event) => {
    isWhole = isWhole || (event !== null && event.event === 'listed');
    for (const change of (event && event.changes) || []) {
      if (changes.length === 0 && change.previous) add('Earlier', 'put', change.previous.value);
      const what = change.expired ? 'expired' : change.event;
      add(new Date(event.time).toLocaleString(), what, change.value, event.etag);
    }
  });
  return {changes, dropped, isWhole};
}

/**
 * Return the command that keeps the history of the key's first level, quoted for a shell.
 * @param {Uint8Array} key
 */
function commandFor(key) {
  const prefix = foldersOf(key, currentPlace().delimiter)[0] || key;
  const name = nameOf(prefix);
  const word = /['\\]|^-/.test(name) ? `--encoding hex ${toHex(prefix)}` : `'${name}'`;
  return `kvctl keep-history ${word} --for 7d`;
}

/**
 * @param {Change[]} changes @param {(value: Uint8Array) => void} restore
 * @param {HTMLElement} errors
 */
function tableOf(changes, restore, errors) {
  const chosen = {from: Math.min(1, changes.length - 1), to: 0};
  const shown = stack();
  const compare = () => shown.replaceChildren(
    differenceOf(valueOf(changes[chosen.from]), valueOf(changes[chosen.to])));
  /** @param {'from' | 'to'} name @param {number} i */
  function radio(name, i) {
    const label = `Compare ${name} ${changes[i].time}`;
    const input = element('input', {type: 'radio', name, 'aria-label': label});
    input.checked = chosen[name] === i;
    input.onclick = () => {
      chosen[name] = i;
      compare();
    };
    return input;
  }
  /** @param {string} time @param {Uint8Array} value */
  function actions(time, value) {
    const show = button('Show', () => {
      shown.replaceChildren(element('h3', {}, `Value: ${time}`), viewOf(value));
      shown.scrollIntoView({block: 'nearest'});
    });
    const canRestore = !user.isReader && !collectionOf(value);
    return row(show, canRestore ? button('Restore', () => restore(value), {errors}) : '');
  }
  const lines = changes.map(({time, what, value}, i) => element('tr', {}, ...[
    radio('from', i), radio('to', i), time,
    value ? extentOf(value) : what.replace('_range', ' with a range'),
    value ? actions(time, value) : '',
  ].map((cell) => element('td', {}, cell))));
  const heads = ['From', 'To', 'Time', 'Value', ''].map((head) => element('th', {}, head));
  if (changes.length > 1) compare();
  return [
    element('div', {class: 'changes'}, element('table', {},
      element('thead', {}, element('tr', {}, ...heads)), element('tbody', {}, ...lines))),
    shown,
  ];
}

export class HistoryView {
  /**
   * @param {Uint8Array} key @param {AbortSignal} signal
   * @param {(value: Uint8Array) => void} restore
   */
  constructor(key, signal, restore) {
    this.key = key;
    this.restore = restore;
    this.isShown = false;
    /** @type {Change[] | null} is null until they have been read */
    this.changes = null;
    /** @type {Entry | null | undefined} is the key's state, if it has changed since `load` began */
    this.latest = undefined;
    this.loading = new AbortController();
    this.errors = errorLine();
    this.outdated = notice();
    this.body = stack();
    this.loader = button('Show history', () => this.load(), {style: 'end'});
    this.node = element('div', {class: 'stack history'},
      row(element('h3', {}, 'History'), this.loader), this.errors, this.outdated, this.body);
    signal.addEventListener('abort', () => this.loading.abort());
  }

  clear() {
    this.loading.abort();
    this.isShown = false;
    this.changes = null;
    this.latest = undefined;
    for (const each of [this.errors, this.outdated, this.body]) each.replaceChildren();
  }

  /** @param {Entry | null} entry */
  onChange(entry) {
    this.latest = entry;
    this.markOutdated();
  }

  // The history may have learnt of a change before the key's view did.
  markOutdated() {
    const {changes, latest} = this;
    if (changes === null || latest === undefined) return;
    const isListed = latest ? changes.some((change) => change.version === latest.version)
      : changes[0]?.value === null;
    if (!isListed) this.outdated.textContent = 'The key has changed since. Reload the history.';
  }

  async load() {
    this.clear();
    this.loading = new AbortController();
    this.isShown = true;
    const {body, errors, loading: {signal}} = this;
    body.append(faint('Reading the history…'));
    try {
      const {changes, dropped, isWhole} = await fetchChanges(this.key, signal);
      body.replaceChildren(...(changes.length > 0 ? tableOf(changes, this.restore, errors)
        : [faint('The history has no change of this key.')]));
      if (dropped > 0) body.append(faint(`${dropped} older ones are left out; use kvctl history.`));
      if (!isWhole) body.prepend(notice('The history broke off, so later changes may be missing.'));
      this.loader.textContent = 'Reload history';
      this.changes = changes;
      this.markOutdated();
    } catch (error) {
      if (signal.aborted) return;
      this.clear();
      if (error instanceof Failure && error.message.includes('keep-history')) {
        body.append(faint('No history is kept for this key. An admin can start one:'),
          box('Command', commandFor(this.key)));
      } else {
        errors.textContent = textOfError(error);
      }
    }
  }
}
