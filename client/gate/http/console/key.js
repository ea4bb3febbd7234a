// One key: its facts, its value, and what can be done to it. It follows changes while the tab is
// visible, with one watch, because a browser has only six connections to a host.
import {ANY_VERSION, Failure, json, post, read, request, stream} from './api.js';
import {compare, fromJson, nameOf, toHex} from './bytes.js';
import {collectionOf, extentOf} from './collection.js';
import {
  button, element, errorLine, faint, notice, pause, row, stack, takeKeys, textOfError,
} from './dom.js';
import {Editor, drafts} from './editor.js';
import {HistoryView} from './history.js';
import {linkTo} from './place.js';
import {expiryField, expiryFor, expiryText, ttlOf} from './ttl.js';
import {limitText, reachesAll, readRights, user} from './user.js';
import {differenceOf, viewOf} from './value.js';
import {Attempts, Conflict, giveUp, pending, perform} from './writes.js';

// No watch tells of a lock or a move, so those are polled. A busy key is read once in each TICK_MS.
const POLL_MS = 2000;
const TICK_MS = 100;
const RETRY_MS = 1000;

// A read that gets one of these statuses would get it again.
const REFUSALS = [400, 403, 413];

const TAG_BYTES_MAX = 128;

const LOCKED = 'This key is locked. Its value may be out of date, and it cannot be changed now.';

/** @typedef {import('./api.js').Entry} Entry */

/** @param {any[]} locks */
function lockText(locks) {
  const held = locks.filter((lock) => lock.state === 'held');
  const waiting = locks.length > held.length ? `, ${locks.length - held.length} waiting` : '';
  if (held.length === 0) return `none${waiting}`;
  return `${held[0].mode === 'write' ? 'exclusive' : 'shared'}, ${held[0].token}${waiting}`;
}

/**
 * Return the key's hash tag, or null if it has none or the cluster has tags off.
 * @param {Uint8Array} key @param {AbortSignal} signal
 */
async function readTag(key, signal) {
  const end = key.subarray(0, TAG_BYTES_MAX).indexOf('}'.charCodeAt(0));
  if (key[0] !== '{'.charCodeAt(0) || end < 2) return null;
  return (await request('tags', {}, {signal}, json)).enabled ? key.subarray(0, end + 1) : null;
}

export class KeyView {
  /**
   * @param {HTMLElement} pane @param {Uint8Array} key
   * @param {AbortSignal} signal ends the view
   * @param {() => void} onListed is called when the key has been created or deleted
   */
  constructor(pane, key, signal, onListed) {
    this.key = key;
    this.signal = signal;
    this.onListed = onListed;
    /** @type {Entry | null | undefined} is undefined until it has been read */
    this.entry = undefined;
    this.expiry = '';
    this.isDue = true; // The value may have changed since it was read.
    this.isLocked = false;
    this.partition = '';
    /** @type {Uint8Array | null | undefined} is undefined until it is known */
    this.tag = undefined;
    /** @type {Editor | null} */
    this.editor = null;
    /** @type {'viewing' | 'acting'} */
    this.phase = 'viewing';
    this.buttons = row();
    this.opener = ''; // The button with this label gets the focus back after its form.
    this.choice = {form: ''};
    this.heading = element('h2', {class: 'name', tabindex: '-1'}, nameOf(key));
    this.facts = element('dl', {});
    this.lock = notice();
    this.errors = errorLine();
    this.body = stack(faint('Loading…'));
    this.history = new HistoryView(key, signal, (value) => this.restore(value));
    this.history.node.hidden = true; // The value would push its button away under a click.
    pane.append(this.heading, this.facts, this.lock, this.errors, this.body, this.history.node);
    this.following = new AbortController();
    document.addEventListener('visibilitychange', () => this.follow(), {signal});
    signal.addEventListener('abort', () => this.follow());
    this.follow();
  }

  // ---- Following ----

  follow() {
    this.following.abort();
    this.following = new AbortController();
    if (this.signal.aborted || document.hidden) return;
    this.isDue = true;
    this.watch(this.following.signal);
    this.poll(this.following.signal);
  }

  /**
   * Drop what is known of the key, also the reads that are on their way.
   * @param {Node} placeholder
   */
  forget(placeholder) {
    const hadFocus = this.body.contains(document.activeElement);
    this.following.abort();
    this.entry = undefined;
    this.history.node.hidden = true;
    this.phase = 'viewing';
    this.facts.replaceChildren();
    this.body.replaceChildren(placeholder);
    if (hadFocus) this.heading.focus();
  }

  reload() {
    this.forget(faint('Loading…'));
    this.follow();
  }

  /** @param {AbortSignal} signal */
  async watch(signal) {
    while (!signal.aborted) {
      let isOpen = false;
      await stream('watch', {prefix: this.key}, signal, (event) => {
        const isOwn = event && (!event.key || compare(fromJson(event.key), this.key) === 0);
        this.isDue = this.isDue || !isOpen || Boolean(isOwn);
        isOpen = true;
      }).catch(() => {}); // The next read reports the failure.
      this.isDue = true;
      await pause(RETRY_MS, signal);
    }
  }

  /** @param {AbortSignal} signal */
  async poll(signal) {
    for (let at = 0; !signal.aborted; await pause(TICK_MS, signal)) {
      if (!this.isDue && Date.now() < at + POLL_MS) continue;
      at = Date.now();
      try {
        await this.refresh(signal);
        this.errors.textContent = '';
      } catch (error) {
        if (signal.aborted) return;
        this.errors.textContent = textOfError(error);
        if (error instanceof Failure && REFUSALS.includes(error.status)) {
          this.history.clear();
          return this.forget(row(button('Try again', () => this.reload())));
        }
        if (this.entry === undefined) this.body.replaceChildren();
        await pause(RETRY_MS, signal);
        this.isDue = true;
      }
    }
  }

  /**
   * The value can be read without the oracle, which alone knows locks and places.
   * @param {AbortSignal} signal
   */
  async refresh(signal) {
    const isDue = this.isDue;
    this.isDue = false;
    const [locks, partition] = await Promise.all([
      request('locks', {key: this.key}, {signal}, json),
      this.locate(signal),
      readRights(signal),
      this.learnTag(signal),
    ].map((asked) => asked.catch((error) => {
      if (error instanceof Failure && error.status === 503) return null;
      throw error;
    })));
    /** @type {any[]} */
    const own = (locks ? locks.result : [])
      .filter((/** @type {any} */ lock) => compare(fromJson(lock.key), this.key) === 0);
    const wasLocked = this.isLocked;
    this.isLocked = own.some((lock) => lock.state === 'held' && lock.mode === 'write');
    this.partition = `${partition ?? 'unknown'}`;
    if (isDue || wasLocked) this.take(await read(this.key, this.isLocked, signal));
    const isViewing = this.phase === 'viewing' && this.entry !== undefined;
    if (isViewing && this.buttons.textContent !== row(...this.actions()).textContent) this.view();
    if (this.entry !== undefined && this.editor?.node.isConnected) this.editor.follow(this.entry);
    this.showFacts(locks ? lockText(own) : 'unknown');
  }

  /** @param {AbortSignal} [signal] @returns {Promise<number>} */
  async locate(signal) {
    return (await post('where', {key: {hex: toHex(this.key)}}, signal)).result[0].partition;
  }

  /** @param {AbortSignal} signal */
  async learnTag(signal) {
    if (this.tag === undefined) this.tag = await readTag(this.key, signal);
  }

  /** @param {Entry | null} entry */
  take(entry) {
    const before = this.entry;
    this.entry = entry;
    this.history.node.hidden = false;
    this.expiry = entry ? expiryText(entry) : '';
    if (before !== undefined && Boolean(before) !== Boolean(entry)) this.onListed();
    if (before === undefined) {
      if (drafts.has(toHex(this.key))) this.edit();
      else this.view();
    } else if (before?.version !== entry?.version) {
      this.history.onChange(entry);
      if (this.phase === 'viewing') this.view();
    }
  }

  // ---- Viewing ----

  /** @param {string} lock */
  showFacts(lock) {
    const entry = this.entry;
    const own = entry
      ? {Size: extentOf(entry.value), Version: entry.version, Expires: this.expiry} : {};
    const place = this.tag ? `${this.partition}, with all of ${nameOf(this.tag)}` : this.partition;
    const pairs = Object.entries({...own, Partition: place, Lock: lock});
    const facts = element('dl', {}, ...pairs.map(([name, text]) =>
      element('div', {}, element('dt', {}, name), element('dd', {}, text))));
    const warning = this.isLocked ? LOCKED : '';
    // Equal text stays in place, so that people can select it, and it is not read aloud again.
    if (facts.textContent !== this.facts.textContent) {
      this.facts.replaceChildren(...facts.children);
    }
    if (warning !== this.lock.textContent) this.lock.textContent = warning;
  }

  /** @returns {HTMLElement[]} */
  actions() {
    const entry = this.entry;
    /** @param {string} label @param {() => void} open */
    const action = (label, open, style = '') => button(label, () => {
      this.opener = label;
      open();
    }, {style});
    if (user.isReader) return [faint('You may read this key, but not change it.')];
    if (!entry) return [action('Create', () => this.edit(), 'primary')];
    // A button outlives a change of the value, so it takes the entry when it is pressed.
    const others = [...(this.tag === null ? [action('Move', () => this.move())] : []),
      action('Delete', () => this.remove(this.entry || entry), 'danger')];
    if (collectionOf(entry.value)) return others;
    return [action('Edit', () => this.edit(), 'primary'),
      action('Set TTL', () => this.setTtl(this.entry || entry)), ...others];
  }

  view() {
    const focused = document.activeElement;
    const hadFocus = this.body.contains(focused) || (this.opener && focused === this.heading);
    const label = this.opener || focused?.textContent;
    const entry = this.entry;
    this.phase = 'viewing';
    this.opener = '';
    const value = entry ? viewOf(entry.value, this.choice) : faint('This key does not exist.');
    const actions = row(...this.actions());
    // A click is lost if its button is replaced between the press and the release.
    if (this.buttons.isConnected && this.buttons.textContent === actions.textContent) {
      this.body.firstChild?.replaceWith(value);
    } else {
      this.buttons = actions;
      this.body.replaceChildren(value, actions);
    }
    if (!hadFocus) return;
    const buttons = [...this.body.querySelectorAll('button')];
    (buttons.find((each) => each.textContent === label) || this.heading).focus();
  }

  // ---- Acting ----

  /** @param {boolean} hasWritten */
  finish(hasWritten) {
    if (hasWritten) this.onListed();
    if (this.signal.aborted) return;
    if (!hasWritten) return this.view();
    this.reload();
    if (this.history.isShown) this.history.load();
  }

  edit() {
    const editor = new Editor(this.key, this.entry || null, (saved) => this.finish(saved !== null));
    this.editor = editor;
    this.phase = 'acting';
    this.body.replaceChildren(editor.node);
    editor.field.focus();
  }

  /**
   * Ask before a write.
   * @param {Node[]} question @param {string} label @param {string} done as for `perform`
   * @param {() => Promise<string | void>} write
   * @param {() => Promise<string | void>} [force] is offered after a conflict, for any version
   */
  ask(question, label, done, write, force) {
    const [form, errors, further] = [stack(), errorLine(), row()];
    const cancel = button('Cancel', () => {
      giveUp(this.key);
      this.finish(false);
    });
    /** @param {() => Promise<string | void>} chosen @returns {Promise<void>} */
    const run = async (chosen) => {
      await perform(form, this.key, this.key, done, chosen).catch((error) => {
        if (!(error instanceof Conflict)) throw error;
        const options = {errors, style: 'danger', confirms: true};
        further.replaceChildren(...(force && error.stored
          ? [button(`${label} anyway`, () => run(force), options)] : []));
        const verdict = error.followsSuccess
          ? 'Your earlier attempt was executed, but this one was not' : 'Nothing was changed';
        throw new Error(`${verdict}. ${error.message} Cancel to see it.`);
      });
      this.finish(true);
    };
    const agree = button(label, () => run(write), {errors, style: 'primary', confirms: true});
    form.append(...question, row(agree, cancel), errors, further);
    takeKeys(form, () => agree.click(), () => cancel.click());
    this.phase = 'acting';
    this.body.replaceChildren(form);
    cancel.focus();
  }

  /** @param {Entry} entry */
  remove(entry) {
    const attempts = new Attempts(this.key, 'deleted');
    /** @param {string} version */
    const write = (version) => attempts.save({key: this.key, version, value: null, ttl: null});
    this.ask([viewOf(entry.value, this.choice), notice('Delete this key?')], 'Delete it', 'deleted',
      () => write(entry.version), () => write(ANY_VERSION));
  }

  /**
   * Ask for the TTL with which a value is to be stored.
   * @param {Node[]} question @param {string} label @param {string} done
   * @param {Entry | null} base @param {Uint8Array} value
   */
  askToStore(question, label, done, base, value) {
    const [expiry, version] = [expiryFor(base), base ? base.version : ''];
    const attempts = new Attempts(this.key, done);
    this.ask([...question, expiryField(expiry, base !== null)], label, done,
      () => attempts.save({key: this.key, version, value, ttl: ttlOf(expiry)}));
  }

  /** @param {Entry} entry */
  setTtl(entry) {
    this.askToStore([], 'Save', 'saved', entry, entry.value);
    this.body.querySelector('input')?.focus();
  }

  /** @param {Uint8Array} value */
  restore(value) {
    const base = this.entry || null;
    if (pending.has(toHex(this.key))) throw new Error('Wait for the answer to your last change.');
    if (drafts.has(toHex(this.key))) throw new Error('Save or cancel your edit first.');
    if (base && collectionOf(base.value)) throw new Error('A Redis collection cannot be replaced.');
    this.askToStore([notice('Restoring makes this change to the stored value:'),
      differenceOf(base ? base.value : new Uint8Array(), value)], 'Restore it', 'restored',
    base, value);
  }

  move() {
    const to = element('input', {type: 'number', min: '1', value: this.partition});
    this.ask([row(element('label', {}, 'Move this key to partition', to))], 'Move it', 'moved',
      () => this.moveTo(Number(to.value)));
    to.focus();
    to.select();
  }

  /**
   * The gateway's answer does not say whether the key had to move.
   * @param {number} to
   */
  async moveTo(to) {
    if (await this.locate() === to) return `is already in partition ${to}`;
    await post('move', {key: {hex: toHex(this.key)}, to});
    return 'was moved';
  }
}

/**
 * @param {HTMLElement} pane @param {Uint8Array} prefix
 * @param {AbortSignal} signal aborts when the user leaves the form
 * @param {() => void} onListed
 */
export function showNewKey(pane, prefix, signal, onListed) {
  const heading = element('h2', {tabindex: '-1'}, 'New key');
  if (user.isReader) {
    pane.append(heading, errorLine('Permission denied. You may read keys, but not create them.'));
    return heading.focus();
  }
  const {node, field} = new Editor(new Uint8Array(), null, (saved) => {
    if (signal.aborted) onListed();
    else location.hash = linkTo({key: saved});
  }, prefix);
  pane.append(heading, faint(reachesAll(prefix) ? '' : limitText()), node);
  field.focus();
  field.setSelectionRange(field.value.length, field.value.length);
}
