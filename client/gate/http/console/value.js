// Shows a value as text, formatted JSON or hex, and the difference between two values.
import {formatJson, hexDump, hexLines, textOf} from './bytes.js';
import {collectionOf, extentOf} from './collection.js';
import {difference} from './diff.js';
import {button, element, faint, row, stack} from './dom.js';

// A browser needs seconds to lay out a whole value, so the rest waits for a click.
const SHOWN_CHARACTERS = 65536;
const SHOWN_LINES = 2000;
const CONTEXT_LINES = 3;

/** @param {string} label */
export const box = (label, text = '') =>
  element('pre', {tabindex: '0', role: 'region', 'aria-label': label}, text);

/** @param {string} text @param {string} style */
function block(text, style) {
  const pre = box('Value', text.slice(0, SHOWN_CHARACTERS));
  pre.className = style;
  if (text.length <= SHOWN_CHARACTERS) return pre;
  const more = row(faint('This is only the beginning.'), button('Show all', () => {
    pre.textContent = text;
    pre.focus();
    more.remove();
  }));
  return stack(pre, more);
}

/**
 * @param {Uint8Array} value
 * @param {{form: string}} choice keeps the user's choice of a form for the next value
 */
export function viewOf(value, choice = {form: ''}) {
  if (value.length === 0) return faint('The value is empty.');
  const text = textOf(value);
  const formatted = text === null ? null : formatJson(text);
  /** @type {Map<string, () => HTMLElement>} */
  const forms = new Map();
  if (formatted !== null) forms.set('JSON', () => block(formatted, ''));
  if (text !== null) forms.set('Text', () => block(text, ''));
  const kind = collectionOf(value);
  if (kind) forms.set('Redis', () => faint(`This is a Redis ${kind}. Use a Redis client for it.`));
  forms.set('Hex', () => block(hexDump(value), 'hex'));
  const body = stack();
  const buttons = [...forms].map(([form, draw]) => button(form, () => {
    choice.form = form;
    choose(form, draw);
  }));
  /** @param {string} form @param {() => HTMLElement} draw */
  function choose(form, draw) {
    for (const each of buttons) each.ariaPressed = `${each.textContent === form}`;
    body.replaceChildren(draw());
  }
  choose(...([...forms].find(([form]) => form === choice.form) || [...forms][0]));
  return stack(row(...buttons), body);
}

/**
 * Return both values as lines, in the most readable form that shows a difference.
 * @param {Uint8Array[]} values
 */
function linesOf(values) {
  const [a, b] = values.map(textOf);
  if (a === null || b === null) return values.map(hexLines);
  const [formattedA, formattedB] = [formatJson(a), formatJson(b)];
  const isJson = formattedA !== null && formattedB !== null && formattedA !== formattedB;
  return (isJson ? [formattedA, formattedB] : [a, b]).map((text) => (text ? text.split('\n') : []));
}

/** @param {Uint8Array} before @param {Uint8Array} after */
export function differenceOf(before, after) {
  const [a, b] = linesOf([before, after]);
  const script = difference(a, b);
  if (script.every((kind) => kind === 'same')) {
    return faint(`The values are equal, with ${extentOf(after)}.`);
  }
  const pre = box('Difference');
  let [x, y, shown, skips] = [0, 0, 0, false];
  for (let i = 0; i < script.length && shown < SHOWN_LINES; i++) {
    const near = script.slice(Math.max(i - CONTEXT_LINES, 0), i + CONTEXT_LINES + 1);
    const isShown = near.some((kind) => kind !== 'same');
    const line = (script[i] === 'added' ? b[y] : a[x]).replace(/\r/g, '␍');
    if (script[i] === 'removed') pre.append(element('del', {}, `- ${line}`));
    if (script[i] === 'added') pre.append(element('ins', {}, `+ ${line}`));
    if (script[i] === 'same' && isShown) pre.append(element('span', {}, `  ${line}`));
    if (!isShown && !skips) pre.append(element('span', {class: 'faint'}, '  …'));
    x += Number(script[i] !== 'added');
    y += Number(script[i] !== 'removed');
    shown += Number(isShown);
    skips = !isShown;
  }
  return shown < SHOWN_LINES ? pre : stack(pre, faint('Further differences are left out.'));
}
