// Every write tells its outcome at the foot of the window, wherever the user has gone meanwhile.
// A failure stays there until the user deals with it. While its form is shown, only that tells it.
import {ANY_VERSION, Failure, read, replace} from './api.js';
import {compare, nameOf, toHex} from './bytes.js';
import {button, byId, element, holding, textOfError} from './dom.js';
import {linkTo} from './place.js';

const SUCCESS_MS = 8000;

/** @typedef {import('./api.js').Entry} Entry */
/** @typedef {import('./api.js').Write} Write */

/**
 * The writes that are on their way, by the hex of their page's key. These promises never reject.
 * @type {Map<string, Promise<unknown>>}
 */
export const pending = new Map();

/**
 * The last failures, likewise. `doubt` names the change if it may have been executed.
 * @type {Map<string, {line: HTMLElement, doubt: string | null}>}
 */
const failures = new Map();

export class Conflict extends Error {
  /** @param {boolean} isNew @param {Entry | null} stored is what is in the way */
  constructor(isNew, stored) {
    const changed = stored ? 'has changed meanwhile' : 'has expired or been deleted';
    super(`The key ${isNew ? 'exists' : changed}.`);
    this.stored = stored;
  }
}

/** @param {Write} a @param {Write} b */
const haveOneBase = (a, b) => compare(a.key, b.key) === 0 && a.version === b.version;

/** @param {Write} a @param {Write} b */
const areEqual = (a, b) => haveOneBase(a, b) && a.ttl === b.ttl &&
  (a.value && b.value ? compare(a.value, b.value) === 0 : a.value === b.value);

/**
 * The writes of one form. Only a write's receipt shows that it has been executed, because another
 * writer may have stored an equal value. So a repeat uses the slot of the first attempt.
 */
export class Attempts {
  constructor() {
    /** @type {Map<Write, string>} has the slots of the writes that may have been executed */
    this.slots = new Map();
  }

  /** @param {Write} wanted */
  async send(wanted) {
    const earlier = [...this.slots].find(([each]) => areEqual(each, wanted));
    const [write, slot] = earlier || [wanted, toHex(crypto.getRandomValues(new Uint8Array(16)))];
    try {
      const version = await replace(write, slot);
      if (version === null) this.slots.delete(write);
      else this.slots.set(write, slot);
      return version;
    } catch (error) {
      if (error instanceof Failure && error.isInDoubt) this.slots.set(write, slot);
      throw error;
    }
  }

  /**
   * Set or delete a key, or throw a Conflict.
   * @param {Write} write @returns {Promise<void>}
   */
  async save(write) {
    if (await this.send(write) !== null) return;
    // The version in the way may be that of an earlier attempt, which the user has changed since.
    for (const earlier of [...this.slots.keys()].filter((each) => haveOneBase(each, write))) {
      const version = write.version === ANY_VERSION ? null : await this.send(earlier);
      const hasLostTtl = write.ttl === null && earlier.ttl !== null;
      if (version && !hasLostTtl) return this.save({...write, version});
    }
    throw new Conflict(write.version === '', await read(write.key, /* stale */ false));
  }
}

/** @param {Uint8Array} page */
export function dismiss(page) {
  failures.get(toHex(page))?.line.remove();
  failures.delete(toHex(page));
}

/** Call this when a key's form has been left. */
export function showFailures() {
  for (const {line} of failures.values()) line.hidden = false;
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
 * @param {() => Promise<string | void>} write may give another end of the sentence "The key"
 */
export async function perform(form, page, key, done, write) {
  const name = element('span', {class: 'name'}, nameOf(key));
  const line = element('p', {class: 'notice'}, name, ` is being ${done}…`);
  const link = linkTo({key: page});
  const change = `${toHex(key)} ${done}`;
  const wasInDoubt = failures.get(toHex(page))?.doubt === change;
  const writing = holding(form, write);
  dismiss(page);
  byId('outcomes').querySelector('.done')?.remove();
  byId('outcomes').append(line);
  pending.set(toHex(page), writing.catch(() => {}));
  try {
    const outcome = await writing;
    line.className = 'notice done';
    setTimeout(() => line.remove(), SUCCESS_MS);
    line.replaceChildren(name, ` ${outcome || `was ${done}`}.`);
  } catch (error) {
    // A repeat that fails says nothing about the first attempt. Only a conflict settles both.
    const isInDoubt = error instanceof Failure && (error.isInDoubt || wasInDoubt);
    const verb = isInDoubt ? 'may not have been' : 'was not';
    line.className = 'error';
    line.hidden = form.isConnected;
    line.replaceChildren(element('a', {href: link}, name),
      ` ${verb} ${done}. ${textOfError(error)} `, button('Dismiss', () => {
        dismiss(page);
        byId('main').focus();
      }));
    failures.set(toHex(page), {line, doubt: isInDoubt ? change : null});
    throw isInDoubt ? new Error(`The key ${verb} ${done}. ${textOfError(error)}`) : error;
  } finally {
    pending.delete(toHex(page));
  }
}
