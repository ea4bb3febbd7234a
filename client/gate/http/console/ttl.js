// A key's expiry: as text, and as a choice in a form. The gateway parses the TTL.
import {element, row} from './dom.js';

/** @typedef {import('./api.js').Entry} Entry */

/** @typedef {{kind: string, ttl: string}} Expiry has the kind "keep", "never" or "after" */

/** @param {Entry} entry */
export function expiryText(entry) {
  if (entry.end) return new Date(Number(entry.end)).toLocaleString();
  if (entry.ttl === 'lease') return 'with its lease';
  return entry.ttl ? `about ${new Date(Date.now() + Number(entry.ttl)).toLocaleString()}` : 'never';
}

/** @param {Entry | null} entry @returns {Expiry} */
export const expiryFor = (entry) => ({kind: entry ? 'keep' : 'never', ttl: ''});

/**
 * Return the choice as `replace` takes it.
 * @param {Expiry} expiry
 */
export function ttlOf(expiry) {
  if (expiry.kind !== 'after') return expiry.kind === 'keep' ? null : '';
  if (expiry.ttl.trim() !== '') return expiry.ttl.trim();
  throw new Error('Give a TTL, such as 90s, 5m or 7d, or choose that the key never expires.');
}

/** @param {Expiry} expiry follows the user's input @param {boolean} canKeep */
export function expiryField(expiry, canKeep) {
  const kinds = [...(canKeep ? [['keep', 'as before']] : []), ['never', 'never'],
    ['after', 'after a TTL']];
  const select = element('select', {},
    ...kinds.map(([value, text]) => element('option', {value}, text)));
  const input = element('input', {
    class: 'ttl', 'aria-label': 'TTL', placeholder: '90s, 5m, 7d', autocapitalize: 'none',
    value: expiry.ttl,
  });
  select.value = expiry.kind;
  select.oninput = () => {
    input.value = '';
    Object.assign(expiry, {kind: select.value, ttl: ''});
  };
  input.oninput = () => {
    select.value = 'after';
    Object.assign(expiry, {kind: 'after', ttl: input.value});
  };
  return row(element('label', {}, 'Expires', select), input);
}
