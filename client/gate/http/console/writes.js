// Every write tells its outcome at the foot of the window, wherever the user has gone meanwhile.
// A failure stays there until the user deals with it. While its form is shown, only that tells it.
import {Failure, read, replace} from './api.js';
import {compare, nameOf, toHex} from './bytes.js';
import {button, byId, element, holding, textOfError} from './dom.js';
import {linkTo} from './place.js';

const SUCCESS_MS = 8000;

// No key has this version, because a version begins with the time of its write.
const UNUSED_VERSION = '00000000000000010001';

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

/** A write that has not been executed, of a form that has no attempt in doubt. */
class Refusal extends Error {
  /** @param {string} text @param {boolean} followsSuccess an earlier attempt was executed */
  constructor(text, followsSuccess) {
    super(text);
    this.followsSuccess = followsSuccess;
  }
}

export class Conflict extends Refusal {
  /**
   * @param {boolean} isNew @param {Entry | null} stored is what is in the way
   * @param {boolean} followsSuccess
   */
  constructor(isNew, stored, followsSuccess) {
    const changed = stored ? 'has changed meanwhile' : 'has expired or been deleted';
    super(`The key ${isNew ? 'exists' : changed}.`, followsSuccess);
    this.stored = stored;
  }
}

/** @param {Write} a @param {Write} b */
const haveOneEffect = (a, b) => compare(a.key, b.key) === 0 && a.ttl === b.ttl &&
  (a.value && b.value ? compare(a.value, b.value) === 0 : a.value === b.value);

/**
 * Return the outcome of a write whose answer was lost, as `replace` does, without executing it.
 * @param {Write} write @param {string | null} slot
 */
async function outcomeOf(write, slot) {
  if (slot === null) throw new Error('The disk was too full for a receipt. Cancel to see the key.');
  try {
    // If the slot is free, this takes it and changes nothing. A late write then finds it taken.
    const value = write.value && new Uint8Array();
    return await replace({key: write.key, version: UNUSED_VERSION, value, ttl: ''}, slot);
  } catch (error) {
    if (!(error instanceof Failure && error.code === 'KEY_REUSED')) throw error;
    return replace(write, slot);
  }
}

/**
 * The writes of one form. Only a write's receipt shows that it has been executed, because another
 * writer may have stored an equal value. Nothing is written while an attempt is in doubt.
 */
export class Attempts {
  constructor() {
    /** @type {{write: Write, slot: string | null} | null} */
    this.doubt = null;
    /** @type {{write: Write, version: string} | null} the last one that proved to be executed */
    this.success = null;
  }

  /**
   * @param {Write} write @param {string | null} slot
   * @returns {Promise<string | null>} as `replace` does
   */
  async send(write, slot = toHex(crypto.getRandomValues(new Uint8Array(16)))) {
    try {
      return await replace(write, slot);
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      if (error.isInDoubt) {
        this.doubt = {write, slot};
      } else if (error.code === 'NO_SPACE' && write.value === null && slot !== null) {
        return this.send(write, null); // A delete needs less free space without a receipt.
      }
      throw error;
    }
  }

  /** End the doubt, if there is one. Return its write if that has been executed. */
  async settle() {
    if (!this.doubt) return null;
    const {write, slot} = this.doubt;
    const version = await outcomeOf(write, slot).catch((error) => {
      throw new Failure(0, textOfError(error), /* isInDoubt */ true);
    });
    this.doubt = null;
    if (version === null) return null;
    this.success = {write, version};
    return write;
  }

  /**
   * Set or delete a key, or throw a Conflict. It may return the outcome, as `perform` takes it.
   * @param {Write} write @returns {Promise<string | void>}
   */
  async save(write) {
    const wasInDoubt = this.doubt !== null;
    const executed = await this.settle();
    if (executed && haveOneEffect(executed, write)) return undefined;
    const success = this.success;
    const own = success && compare(success.write.key, write.key) === 0 ? success : null;
    // The version in the way may be the form's own. It lacks the TTL that the form means to keep,
    // if that attempt has set another.
    const mayFollow = own && (write.ttl !== null || own.write.ttl === null);
    try {
      for (const version of [...(mayFollow && own.version ? [own.version] : []), write.version]) {
        if (await this.send({...write, version}) === null) continue;
        return success && !own ? `was saved, and so was ${nameOf(success.write.key)}` : undefined;
      }
    } catch (error) {
      if (this.doubt || !(wasInDoubt || own)) throw error;
      throw new Refusal(textOfError(error), own !== null);
    }
    const stored = await read(write.key, /* stale */ false).catch((error) => {
      throw new Refusal(`The key has changed meanwhile. ${textOfError(error)}`, own !== null);
    });
    throw new Conflict(write.version === '', stored, own !== null);
  }
}

/**
 * Return the end of the sentence "The key" for a write that has failed.
 * @param {unknown} error @param {boolean} isInDoubt @param {string} done
 */
function verdictOf(error, isInDoubt, done) {
  if (isInDoubt) return `may not have been ${done}`;
  return error instanceof Refusal && error.followsSuccess
    ? `was ${done} by your earlier attempt, but not by this one` : `was not ${done}`;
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
    // A repeat that fails says nothing about the first attempt. Only a refusal settles both.
    const isInDoubt = error instanceof Failure && (error.isInDoubt || wasInDoubt);
    const verdict = verdictOf(error, isInDoubt, done);
    line.className = 'error';
    line.hidden = form.isConnected;
    line.replaceChildren(element('a', {href: link}, name),
      ` ${verdict}. ${textOfError(error)} `, button('Dismiss', () => {
        line.remove(); // The doubt remains.
        byId('main').focus();
      }));
    failures.set(toHex(page), {line, doubt: isInDoubt ? change : null});
    if (error instanceof Conflict || !(isInDoubt || error instanceof Refusal)) throw error;
    throw new Failure(0, `The key ${verdict}. ${textOfError(error)}`, isInDoubt);
  } finally {
    pending.delete(toHex(page));
  }
}
