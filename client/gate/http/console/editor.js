// Edits or creates a key. A save is a compare-and-set on the version that the edit began with.
import {read, replace} from './api.js';
import {
  collectionOf, compare, encode, formatJson, fromHex, hexLines, nameOf, parseName, textOf, toHex,
} from './bytes.js';
import {keepEndings} from './diff.js';
import {button, element, errorLine, holding, notice, row, stack, textOfError} from './dom.js';
import {viewOf} from './value.js';

/** @typedef {import('./api.js').Entry} Entry */

/**
 * @typedef {object} Draft
 * @property {Entry | null} base is what the save expects to replace
 * @property {string | null} original is the text whose line endings are kept; null: it edits hex
 * @property {string} typed
 * @property {string} name is only used for a new key
 */

/**
 * An unsaved edit outlives a visit to another key, and a new login. A new key's is under "".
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
 * Set or delete a key. Return null on success, and otherwise what is in the way. A repeat of a
 * write that has been executed finds its own result, and so succeeds.
 * @param {Uint8Array} key @param {Entry | null} base @param {Uint8Array | null} value
 */
export async function save(key, base, value) {
  if (await replace(key, base, value)) return null;
  const stored = await read(key, /* stale */ false);
  const isSaved = stored && value ? compare(stored.value, value) === 0 : !stored && !value;
  return isSaved ? null : {stored};
}

/**
 * Return why a value that replaces a JSON object or array is not JSON, or null.
 * @param {Entry | null} base @param {Uint8Array} value
 */
function jsonFaultOf(base, value) {
  const [before, after] = [base && textOf(base.value), textOf(value)];
  if (before === null || formatJson(before) === null) return null;
  if (after === null) return 'it is not text';
  try {
    JSON.parse(after);
    return null;
  } catch (error) {
    return textOfError(error);
  }
}

/** @param {Entry | null} stored @param {boolean} isNew @param {HTMLElement} overwrite */
function conflictOf(stored, isNew, overwrite) {
  if (!stored) {
    return [notice('Nothing was saved, because the key has been deleted.'), row(overwrite)];
  }
  const cause = isNew ? 'the key exists' : 'the key has changed since you began to edit';
  return [
    notice(`Nothing was saved, because ${cause}. Your value is above, and the stored one below.`),
    viewOf(stored.value),
    collectionOf(stored.value) ? row() : row(overwrite),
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

/**
 * @param {Uint8Array} key is empty for a new key, whose name then begins with `prefix`
 * @param {Entry | null} entry
 * @param {(saved: Uint8Array | null) => void} close gets the key, or null after Cancel
 */
export function editorOf(key, entry, close, prefix = new Uint8Array()) {
  const id = toHex(key);
  const draft = drafts.get(id) ||
    {base: entry, name: nameOf(prefix), ...formOf(entry ? entry.value : new Uint8Array(), false)};
  const name = element('input', {class: 'name', autocapitalize: 'none', value: draft.name});
  const area = element('textarea', {'aria-label': 'Value', spellcheck: 'false'});
  const [errors, question, conflict] = [errorLine(), stack(), stack()];
  area.value = draft.typed;
  const node = stack();
  name.oninput = area.oninput = () => {
    if (name.value !== draft.name) conflict.replaceChildren(); // It is about another key.
    question.replaceChildren();
    Object.assign(draft, {typed: area.value, name: name.value});
    drafts.set(id, draft);
  };
  /** @param {Uint8Array | null} saved */
  function end(saved) {
    drafts.delete(id);
    close(saved);
  }
  const targetOf = () => (key.length > 0 ? key : parseName(name.value));
  /** @param {Uint8Array} target @param {Entry | null} base @returns {Promise<void>} */
  async function submit(target, base, isConfirmed = false) {
    if (target.length === 0) throw new Error('Give the key a name.');
    const fault = isConfirmed ? null : jsonFaultOf(base, valueOf(draft));
    if (fault !== null) {
      return question.replaceChildren(
        notice(`Nothing was saved yet. The stored value is JSON, but yours is not: ${fault}`),
        row(button('Save anyway', () => submit(target, base, /* isConfirmed */ true), {errors})));
    }
    const obstacle = await holding(node, () => save(target, base, valueOf(draft)));
    if (!obstacle) return end(target);
    question.replaceChildren();
    const label = obstacle.stored ? 'Replace it with mine' : 'Create it again';
    const overwrite = button(label, () => submit(target, obstacle.stored), {errors});
    conflict.replaceChildren(...conflictOf(obstacle.stored, !base, overwrite));
  }
  const saver = button('Save', () => submit(targetOf(), draft.base), {errors, style: 'primary'});
  area.onkeydown = (event) => {
    if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) saver.click();
  };
  const buttons = row(saver, button('Cancel', () => end(null)), hexSwitch(draft, area, errors));
  const naming = key.length > 0 ? [] : [element('label', {}, 'Key', name)];
  node.append(...naming, area, buttons, errors, question, conflict);
  return {node, field: key.length > 0 ? area : name};
}
