// Edits or creates a key. A save is a compare-and-set on the version that the edit began with.
import {ANY_VERSION} from './api.js';
import {encode, fromHex, hexLines, nameOf, parseName, textOf, toHex} from './bytes.js';
import {collectionOf} from './collection.js';
import {keepEndings} from './diff.js';
import {
  button, element, errorLine, hasLostFocus, holding, notice, row, stack, takeKeys, textOfError,
} from './dom.js';
import {expiryField, expiryFor, ttlOf} from './ttl.js';
import {viewOf} from './value.js';
import {Attempts, Conflict, giveUp, pending, perform} from './writes.js';

/** @typedef {import('./api.js').Entry} Entry */

/**
 * @typedef {object} Draft
 * @property {Entry | null} base is what the save expects to replace
 * @property {string | null} original is the text whose line endings are kept; null: it edits hex
 * @property {string} typed
 * @property {import('./ttl.js').Expiry} expiry
 * @property {Attempts} attempts
 * @property {string} name is only used for a new key
 */

/**
 * An unsaved edit outlives a visit to another key, and a new login of its user. A new key's is
 * under "".
 * @type {Map<string, Draft>}
 */
export const drafts = new Map();

/** @param {Uint8Array} value @param {boolean} asHex */
function formOf(value, asHex) {
  const original = asHex ? null : textOf(value);
  return {original, typed: original === null ? hexLines(value).join('\n') : original};
}

/** @param {Draft} draft */
function valueOf(draft) {
  const typed = draft.typed.replace(/\r\n?/g, '\n');
  return draft.original === null ? fromHex(typed) : encode(keepEndings(draft.original, typed));
}

/**
 * Return why a value is not JSON, or null if it is.
 * @param {Uint8Array} value
 */
function jsonFaultOf(value) {
  const text = textOf(value);
  if (text === null) return 'it is not text';
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return textOfError(error);
  }
}

/** @param {Conflict} conflict @param {boolean} isNew @param {HTMLElement[]} choices */
function conflictOf({stored, followsSuccess}, isNew, choices) {
  const verdict = followsSuccess ? 'Your earlier save was executed. This one was not'
    : 'Nothing was saved';
  if (!stored) {
    return [notice(`${verdict}, because the key has expired or been deleted. ` +
      'Choose above when it expires if you create it again.'), row(...choices)];
  }
  const cause = isNew ? 'the key exists' : 'the key has changed since you began to edit';
  return [
    notice(`${verdict}, because ${cause}. Your value is above, and the stored one below.`),
    viewOf(stored.value),
    collectionOf(stored.value) ? row() : row(...choices),
  ];
}

/** @param {Draft} draft @param {HTMLTextAreaElement} area @param {HTMLElement} errors */
function hexSwitch(draft, area, errors) {
  const made = button('Hex', () => {
    const form = formOf(valueOf(draft), draft.original !== null);
    if (form.original === draft.original) throw new Error('These bytes are not text.');
    Object.assign(draft, form);
    area.value = draft.typed;
    made.ariaPressed = `${draft.original === null}`;
  }, {errors, style: 'end'});
  made.ariaPressed = `${draft.original === null}`;
  return made;
}

export class Editor {
  /**
   * @param {Uint8Array} key is empty for a new key, whose name then begins with `prefix`
   * @param {Entry | null} entry
   * @param {(saved: Uint8Array | null) => void} close gets the key, or null after Cancel
   * @param {Uint8Array} [prefix]
   */
  constructor(key, entry, close, prefix = new Uint8Array()) {
    this.key = key;
    this.close = close;
    /** @type {Draft} */
    this.draft = drafts.get(toHex(key)) || {
      base: entry, name: nameOf(prefix), expiry: expiryFor(entry),
      attempts: new Attempts(key, 'saved'),
      ...formOf(entry ? entry.value : new Uint8Array(), false),
    };
    const draft = this.draft;
    this.name = element('input', {class: 'name', autocapitalize: 'none', value: draft.name});
    this.area = element('textarea', {spellcheck: 'false'});
    this.area.value = draft.typed;
    this.field = key.length > 0 ? this.area : this.name;
    this.expiry = stack(expiryField(draft.expiry, draft.base !== null));
    this.errors = errorLine();
    this.question = stack();
    this.conflict = stack();
    this.conflicts = 0;
    this.change = stack();
    this.seenVersion = draft.base?.version;
    const kept = notice(drafts.has(toHex(key)) ? 'This is your unfinished edit.' : '');
    this.saver = button('Save', () => this.submit(draft.base),
      {errors: this.errors, style: 'primary'});
    this.cancel = button('Cancel', () => this.end(null));
    this.node = stack(kept, ...(key.length > 0 ? [] : [element('label', {}, 'Key', this.name)]),
      element('label', {}, 'Value', this.area), this.expiry,
      row(this.saver, this.cancel, hexSwitch(draft, this.area, this.errors)),
      this.errors, this.question, this.conflict, this.change);
    this.node.oninput = () => this.onInput();
    takeKeys(this.node, () => this.onEnter(), () => this.onEscape());
  }

  /**
   * Tell of a change to the key since the edit began, unless a save has told of one already.
   * @param {Entry | null} stored
   */
  follow(stored) {
    if (stored?.version === this.seenVersion || this.conflicts > 0) return;
    if (pending.has(toHex(this.key))) return; // The change may be this form's own.
    this.seenVersion = stored?.version;
    this.change.replaceChildren(...(stored
      ? [notice('The key has changed since you began to edit. It now holds:'), viewOf(stored.value)]
      : [notice('The key has expired or been deleted since you began to edit.')]));
  }

  onInput() {
    // A conflict is about the name that was saved.
    if (this.name.value !== this.draft.name) this.conflict.replaceChildren();
    this.question.replaceChildren();
    Object.assign(this.draft, {typed: this.area.value, name: this.name.value});
    drafts.set(toHex(this.key), this.draft);
  }

  onEnter() {
    if (document.activeElement === this.name && this.area.value === '') this.area.focus();
    else this.saver.click();
  }

  // One slip of a finger must not cost what has been typed.
  onEscape() {
    if (!drafts.has(toHex(this.key)) || document.activeElement === this.cancel) {
      this.cancel.click();
    } else if (!pending.has(toHex(this.key))) {
      this.question.replaceChildren(notice('Press Escape again to discard your changes.'));
      this.cancel.focus();
    }
  }

  /** @param {Uint8Array | null} saved */
  end(saved) {
    // Another user may have begun a draft while the answer was on its way.
    if (drafts.get(toHex(this.key)) === this.draft) drafts.delete(toHex(this.key));
    if (!saved) giveUp(this.key);
    this.close(saved);
  }

  /**
   * Return why a value that would replace JSON is none, or null. An earlier save may have replaced
   * the JSON already.
   * @param {Entry} base @param {Uint8Array} value
   */
  async faultOfReplacing(base, value) {
    const [attempts, fault] = [this.draft.attempts, jsonFaultOf(value)];
    if (fault === null || jsonFaultOf(base.value) !== null) return null;
    if (attempts.doubt) {
      await holding(this.node, () => attempts.settle()).catch((error) => {
        throw new Error(`Your earlier attempt may have been executed. ${textOfError(error)}`);
      });
    }
    const saved = attempts.success?.write.value;
    return saved && jsonFaultOf(saved) !== null ? null : fault;
  }

  /** @param {Entry | null} base @returns {Promise<void>} */
  async submit(base, isConfirmed = false) {
    const version = base ? base.version : '';
    const target = this.key.length > 0 ? this.key : parseName(this.name.value);
    if (target.length === 0) throw new Error('Give the key a name.');
    const write = {key: target, version, value: valueOf(this.draft), ttl: ttlOf(this.draft.expiry)};
    const isAgreed = isConfirmed || this.draft.attempts.repeats(write);
    const fault = base && !isAgreed ? await this.faultOfReplacing(base, write.value) : null;
    if (fault !== null) {
      const anyway = () => this.submit(base, /* isConfirmed */ true);
      this.question.replaceChildren(
        notice(`This is not saved yet. The stored value is JSON, but yours is not: ${fault}`),
        row(button('Save anyway', anyway, {errors: this.errors, confirms: true})));
      return this.question.scrollIntoView({block: 'nearest'});
    }
    try {
      await perform(this.node, this.key, target, 'saved', () => this.draft.attempts.save(write));
      this.end(target);
    } catch (error) {
      if (error instanceof Conflict) return this.showConflict(base, error);
      if (this.draft.attempts.doubt) this.forgetQuestions();
      throw error;
    }
  }

  // They say that nothing was saved, and show a value that may have been replaced since.
  forgetQuestions() {
    for (const part of [this.question, this.conflict, this.change]) part.replaceChildren();
    if (hasLostFocus()) this.saver.focus();
  }

  /** @param {Entry | null} base @param {Conflict} conflict */
  showConflict(base, conflict) {
    const stored = conflict.stored;
    const options = {errors: this.errors, confirms: true};
    const expiry = this.draft.expiry;
    const label = stored ? 'Replace it with mine' : 'Create it again';
    const choices = [button(label, () => this.submit(stored), options)];
    // A key that is written all the time has changed again before anybody can click.
    if (++this.conflicts > 1 && base && stored) {
      choices.push(button('Replace whatever it holds',
        () => this.submit({...stored, version: ANY_VERSION}), options));
    }
    // A key that has gone has no TTL to keep. One that had a TTL must not turn permanent unasked.
    if (!stored && expiry.kind === 'keep') expiry.kind = base?.ttl ? 'after' : 'never';
    this.expiry.replaceChildren(expiryField(expiry, stored !== null && this.draft.base !== null));
    this.forgetQuestions();
    this.conflict.replaceChildren(...conflictOf(conflict, !base, choices));
    this.conflict.firstElementChild?.scrollIntoView({block: 'nearest'});
  }
}
