// Every write tells its outcome at the foot of the window, wherever the user has gone meanwhile.
// A failure stays there until the user deals with it. While its form is shown, only that tells it.
import {Failure, read, replace} from './api.js';
import {compare, nameOf, toHex} from './bytes.js';
import {button, byId, element, holding, pause, textOfError} from './dom.js';
import {linkTo} from './place.js';

const SUCCESS_MS = 8000;

// After Cancel, the page asks this often for the outcome of a write whose answer was lost.
const SETTLE_TRIES_MAX = 100;
const SETTLE_PAUSE_MS = 2000;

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
 * The notices of the last failures, likewise. That of a write which may have been executed is under
 * the hex of its own key, a space and its `done`, so that no other failure replaces it.
 * @type {Map<string, HTMLElement>}
 */
const failures = new Map();

/** @typedef {{write: Write, slot: string | null, attempts: Attempts}} Doubt */

/**
 * The writes whose answers were lost, by the hex of their own keys. They outlive their forms, but
 * not their user.
 * @type {Map<string, Doubt>}
 */
let doubts = new Map();

/** A write that has not been executed, and that repeats no attempt in doubt. */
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

/** @param {Doubt} doubt */
const isOpen = (doubt) => doubts.get(toHex(doubt.write.key)) === doubt;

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

/** @param {HTMLElement} line @param {Uint8Array} key @param {string} outcome follows the name */
function showOutcome(line, key, outcome) {
  line.className = 'notice done';
  line.replaceChildren(element('span', {class: 'name'}, nameOf(key)), ` ${outcome}.`);
  setTimeout(() => line.remove(), SUCCESS_MS);
}

/**
 * The writes of one form. Only a write's receipt shows that it has been executed, because another
 * writer may have stored an equal value. Nothing is written while an attempt is in doubt that
 * has the same form or the same key.
 */
export class Attempts {
  /** @param {Uint8Array} page @param {string} done are as for `perform` */
  constructor(page, done) {
    this.page = page;
    this.done = done;
    /** @type {{write: Write, version: string} | null} the last one that proved to be executed */
    this.success = null;
  }

  get doubt() {
    return [...doubts.values()].find(({attempts}) => attempts === this) ??
      doubts.get(toHex(this.page));
  }

  /**
   * Return true if this is the write in doubt once more. Another form may show a later version.
   * @param {Write} write
   */
  repeats(write) {
    const doubt = doubts.get(toHex(write.key));
    return doubt !== undefined && haveOneEffect(doubt.write, write) &&
      (doubt.attempts === this || doubt.write.version === write.version);
  }

  /**
   * @param {Write} write @param {string | null} slot
   * @returns {Promise<string | null>} as `replace` does
   */
  async send(write, slot = toHex(crypto.getRandomValues(new Uint8Array(16)))) {
    const doubtsOfUser = doubts;
    try {
      return await replace(write, slot);
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      if (error.isInDoubt) {
        doubtsOfUser.set(toHex(write.key), {write, slot, attempts: this});
      } else if (error.code === 'NO_SPACE' && write.value === null && slot !== null) {
        return this.send(write, null); // A delete needs less free space without a receipt.
      }
      throw error;
    }
  }

  /**
   * End the doubt, if there is one, and return true if its write has been executed. The outcome
   * gets a line of its own, unless that of the next write will tell it.
   * @param {Doubt} [doubt] @param {Write} [next]
   */
  async settle(doubt = this.doubt, next = undefined) {
    if (!doubt) return false;
    const {write, slot, attempts} = doubt;
    const isCovered = next && compare(write.key, next.key) === 0 &&
      (attempts === this || this.repeats(next));
    const version = await outcomeOf(write, slot).catch((error) => {
      throw new Failure(0, textOfError(error), /* isInDoubt */ true);
    });
    if (version !== null) attempts.success = {write, version};
    if (!isOpen(doubt)) return version !== null; // Another call was faster.
    doubts.delete(toHex(write.key));
    dismissDoubts(write.key);
    if (!next || (version !== null && !isCovered)) {
      showOutcome(byId('outcomes').appendChild(element('p', {})), write.key,
        `was ${version === null ? 'not ' : ''}${attempts.done} by your earlier attempt`);
    }
    return version !== null;
  }

  /**
   * Set or delete a key, or throw a Conflict.
   * @param {Write} write
   */
  async save(write) {
    const [ofForm, ofKey] = [this.doubt, doubts.get(toHex(write.key))];
    const [wasInDoubt, isRepeat] = [Boolean(ofForm || ofKey), this.repeats(write)];
    try {
      if (ofForm && ofForm !== ofKey) await this.settle(ofForm, write);
      if (ofKey && await this.settle(ofKey, write) && isRepeat) return;
    } catch (error) {
      if (isRepeat) throw error;
      throw new Refusal(`Your earlier attempt is still in doubt. ${textOfError(error)}`, false);
    }
    const success = this.success;
    const own = success && compare(success.write.key, write.key) === 0 ? success : null;
    // The version in the way may be the form's own. It lacks the TTL that the form means to keep,
    // if that attempt has set another.
    const mayFollow = own && (write.ttl !== null || own.write.ttl === null);
    try {
      for (const version of [...(mayFollow && own.version ? [own.version] : []), write.version]) {
        if (await this.send({...write, version}) !== null) return;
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

/** @param {string} id is as in `failures` */
function dismiss(id) {
  failures.get(id)?.remove();
  failures.delete(id);
}

/** @param {Uint8Array} key */
function dismissDoubts(key) {
  for (const id of failures.keys()) if (id.startsWith(`${toHex(key)} `)) dismiss(id);
}

/** @param {Doubt} doubt */
async function keepSettling(doubt) {
  if (doubt.slot === null) doubts.delete(toHex(doubt.write.key)); // No receipt tells its outcome.
  for (let tries = 0; isOpen(doubt) && tries < SETTLE_TRIES_MAX; tries++) {
    await doubt.attempts.settle(doubt)
      .catch(() => pause(SETTLE_PAUSE_MS, new AbortController().signal));
  }
}

/**
 * Call this when a form is cancelled. That does not stop a write in doubt, so its notice stays
 * until the outcome is known.
 * @param {Uint8Array} page
 */
export function giveUp(page) {
  dismiss(toHex(page));
  showFailures();
  for (const doubt of doubts.values()) {
    if ([doubt.write.key, doubt.attempts.page].some((key) => compare(key, page) === 0)) {
      keepSettling(doubt);
    }
  }
}

/** Call this when a key's form has been left. */
export function showFailures() {
  for (const line of failures.values()) line.hidden = false;
}

export function forgetOutcomes() {
  failures.clear();
  doubts = new Map();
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
  const wasInDoubt = failures.has(change);
  const writing = holding(form, write);
  dismiss(toHex(page));
  if (!doubts.has(toHex(key))) dismissDoubts(key);
  byId('outcomes').querySelector('.done')?.remove();
  byId('outcomes').append(line);
  pending.set(toHex(page), writing.catch(() => {}));
  try {
    showOutcome(line, key, await writing || `was ${done}`);
  } catch (error) {
    // A repeat that fails says nothing about the first attempt. Only a refusal settles both.
    const isInDoubt = error instanceof Failure && (error.isInDoubt || wasInDoubt);
    const verdict = verdictOf(error, isInDoubt, done);
    if (isInDoubt) dismiss(change);
    if (form.isConnected) showFailures(); // The form now tells of this failure instead.
    line.className = 'error';
    line.hidden = form.isConnected;
    line.replaceChildren(element('a', {href: link}, name),
      ` ${verdict}. ${textOfError(error)} `, button('Dismiss', () => {
        line.remove(); // The doubt remains.
        byId('main').focus();
      }));
    failures.set(isInDoubt ? change : toHex(page), line);
    if (error instanceof Conflict || !(isInDoubt || error instanceof Refusal)) throw error;
    throw new Failure(0, `The key ${verdict}. ${textOfError(error)}`, isInDoubt);
  } finally {
    pending.delete(toHex(page));
  }
}
