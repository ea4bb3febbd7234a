// Every write tells its outcome at the foot of the window, wherever the user has gone meanwhile.
// A failure stays there until the user deals with it. While its form is shown, only that tells it.
import {Failure, read, replace} from './api.js';
import {compare, nameOf, toHex} from './bytes.js';
import {button, byId, element, holding, textOfError} from './dom.js';
import {linkTo} from './place.js';

const SUCCESS_MS = 8000;

/** @typedef {import('./api.js').Entry} Entry */

/**
 * The writes that are on their way, by the hex of their page's key. These promises never reject.
 * @type {Map<string, Promise<unknown>>}
 */
export const pending = new Map();

/** @type {Map<string, HTMLElement>} has the lines of the last failures, likewise */
const failures = new Map();

/**
 * The keys whose last save may have been executed, with the version that it was to replace.
 * @type {Map<string, string>}
 */
const doubted = new Map();

export class Conflict extends Error {
  /** @param {Entry | null} base @param {Entry | null} stored is what is in the way */
  constructor(base, stored) {
    const changed = stored ? 'has changed meanwhile' : 'has expired or been deleted';
    super(`The key ${base ? changed : 'exists'}.`);
    this.stored = stored;
  }
}

/**
 * Set or delete a key, or throw a Conflict. A repeat of a write that has been executed finds its
 * own result, and so succeeds.
 * @param {Uint8Array} key @param {Entry | null} base @param {Uint8Array | null} value
 * @param {string | null} ttl as for `replace`
 */
export async function save(key, base, value, ttl) {
  const [id, version] = [toHex(key), base ? base.version : ''];
  try {
    if (!await replace(key, base, value, ttl)) {
      const stored = await read(key, /* stale */ false);
      const isEqual = stored && value ? compare(stored.value, value) === 0 : !stored && !value;
      // An equal value does not show that the key has got this TTL. Unless this is a repeat, it is
      // another writer's, whose TTL or lease must stay.
      const isDone = isEqual && (ttl === null ||
        (doubted.get(id) === version && await replace(key, stored, value, ttl)));
      if (!isDone) throw new Conflict(base, stored);
    }
    doubted.delete(id);
  } catch (error) {
    if (error instanceof Failure && error.isInDoubt) doubted.set(id, version);
    throw error;
  }
}

/** @param {Uint8Array} page */
export function dismiss(page) {
  failures.get(toHex(page))?.remove();
  failures.delete(toHex(page));
}

/** Call this when a key's form has been left. */
export function showFailures() {
  for (const line of failures.values()) line.hidden = false;
}

export function forgetOutcomes() {
  failures.clear();
  byId('outcomes').replaceChildren();
}

/**
 * Run a form's write, and throw its failure.
 * @param {HTMLElement} form
 * @param {Uint8Array} page is the key, or is empty for the form of a new key
 * @param {Uint8Array} key
 * @param {string} done completes "The key was"
 * @param {() => Promise<unknown>} write
 */
export async function perform(form, page, key, done, write) {
  const name = element('span', {class: 'name'}, nameOf(key));
  const line = element('p', {class: 'notice'}, name, ` is being ${done}…`);
  const link = linkTo({key: page});
  const writing = holding(form, write);
  dismiss(page);
  byId('outcomes').querySelector('.done')?.remove();
  byId('outcomes').append(line);
  pending.set(toHex(page), writing.catch(() => {}));
  try {
    await writing;
    line.className = 'notice done';
    setTimeout(() => line.remove(), SUCCESS_MS);
    line.replaceChildren(name, ` was ${done}.`);
  } catch (error) {
    const verb = error instanceof Failure && error.isInDoubt ? 'may not have been' : 'was not';
    line.className = 'error';
    line.hidden = form.isConnected;
    line.replaceChildren(element('a', {href: link}, name),
      ` ${verb} ${done}. ${textOfError(error)} `, button('Dismiss', () => {
        dismiss(page);
        byId('main').focus();
      }));
    failures.set(toHex(page), line);
    throw error;
  } finally {
    pending.delete(toHex(page));
  }
}
