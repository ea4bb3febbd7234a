// The place in the console. The address's fragment holds all of it, so it never reaches a server.
import {encode, fromPercent, toPercent} from './bytes.js';

/**
 * @typedef {object} Place
 * @property {Uint8Array} prefix
 * @property {string} delimiter is empty for a flat list
 * @property {string[]} cursors begin the pages from the second to this one; no listing of a level
 *   can go backwards
 * @property {Uint8Array | null} key is empty for a new key
 */

export const DELIMITERS = ['/', ':', '.', ''];

/**
 * Return the key's beginnings that end with the delimiter, shortest first.
 * @param {Uint8Array} key @param {string} delimiter
 */
export function foldersOf(key, delimiter) {
  const code = delimiter.charCodeAt(0);
  return [...key.keys()].filter((i) => key[i] === code).map((i) => key.subarray(0, i + 1));
}

/** @returns {Place} */
export function currentPlace() {
  const fields = new Map(location.hash.slice(1).split('&').map((field) => {
    const [name, ...rest] = field.split('=');
    return [name, fromPercent(rest.join('='))];
  }));
  /** @param {string} name */
  const text = (name) => new TextDecoder().decode(fields.get(name));
  const delimiter = fields.has('by') && DELIMITERS.includes(text('by')) ? text('by') : '/';
  const key = fields.get('key') || null;
  const folder = (key && foldersOf(key, delimiter).pop()) || new Uint8Array();
  const cursors = text('after').split(':').filter(Boolean);
  return {prefix: fields.get('prefix') || folder, delimiter, cursors, key};
}

/**
 * Return the link to the current place with these changes.
 * @param {Partial<Place>} changes
 */
export function linkTo(changes) {
  const place = {...currentPlace(), ...changes};
  const fields = [`prefix=${toPercent(place.prefix)}`];
  if (place.delimiter !== '/') fields.push(`by=${place.delimiter}`);
  if (place.cursors.length > 0) fields.push(`after=${toPercent(encode(place.cursors.join(':')))}`);
  if (place.key) fields.push(`key=${toPercent(place.key)}`);
  return `#${fields.join('&')}`;
}
