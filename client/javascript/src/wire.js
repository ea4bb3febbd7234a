// SPDX-License-Identifier: Apache-2.0
// How keys, values and errors are written in requests and answers.
import { Buffer } from 'node:buffer';
import { types } from 'node:util';
import { Conflict, Denied, InDoubt, Invalid, KvError, Lost } from './errors.js';
import { ProcedureError, Unavailable } from './errors.js';
import { parseExactly } from './exact.js';
import { withZone } from './zones.js';

/** @typedef {string | Uint8Array} Data */
/** @typedef {Record<string, Data | undefined>} Query */

/** @type {Record<string, typeof KvError>} */
const ERRORS = {
  401: Denied,
  403: Denied,
  404: Conflict,
  409: Conflict,
  410: Lost,
  412: Conflict,
  500: Conflict,
  503: Unavailable,
  504: InDoubt,
  IN_PROGRESS: InDoubt,
  SESSION_ENDED: Lost,
  NO_ROUTE: Invalid,
};
// With these statuses, a proxy asks for a repeat of a request that it has not forwarded.
const PROXY_REFUSALS = [408, 425, 429];

/** Copy a key or value. `Buffer.from` alone would turn each string of an array into a zero byte.
 * @param {Data} data @returns {Uint8Array} */
export function toBytes(data) {
  const bytes = Buffer.from(data);
  const given = /** @type {any} */ (data).valueOf();
  if (typeof given === 'string' || given instanceof Uint8Array) return bytes;
  if (types.isAnyArrayBuffer(given) || given.type === 'Buffer') return bytes;
  if (given.length === bytes.length && bytes.every((byte, i) => byte === given[i])) return bytes;
  throw new TypeError('a key or value must be a string or bytes; join the parts of a key yourself');
}

/** @param {Iterable<Data>} keys @returns {Uint8Array[]} */
export function toKeys(keys) {
  if (typeof keys === 'string') throw new TypeError('this takes an array of keys, not one key');
  return [...keys].map(toBytes);
}

/** Keys in hex have the order of their bytes.
 * @type {(data: Data) => string} */
export const hex = (data) => /** @type {Buffer} */ (toBytes(data)).toString('hex');
/** @type {(digits: string) => Uint8Array} */
export const fromHex = (digits) => Buffer.from(digits, 'hex');
/** @type {(data: string | {hex: string}) => Uint8Array} */
export const fromJson = (data) =>
  typeof data === 'string' ? Buffer.from(data) : fromHex(data.hex);
/** @type {(answer: {body: Uint8Array}) => any} */
export const parse = (answer) => JSON.parse(String(answer.body));
/** @type {(value?: boolean) => string | undefined} */
export const flag = (value) => (value ? 'true' : undefined);

/** A bigint becomes a string, which the gateway reads exactly.
 * @param {object} fields */
export const toJson = (fields) =>
  JSON.stringify(fields, function (name, value) {
    if (this[name] instanceof Uint8Array) return { hex: hex(this[name]) };
    if (typeof value === 'number' && !Number.isSafeInteger(value)) {
      throw new Invalid('INVALID', `${value} is not an exact integer; use a bigint for large ones`);
    }
    return typeof value === 'bigint' ? String(value) : value;
  });

/** @param {string} path @param {Data} key @param {Query} query */
export function target(path, key, query) {
  const quote = (/** @type {Data} */ data) =>
    hex(data).replace(/../g, (byte) => {
      const character = String.fromCharCode(parseInt(byte, 16));
      return /[\w.-]/.test(character) ? character : `%${byte}`;
    });
  const given = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${quote(value)}`,
  );
  return path + quote(key) + (given.length ? '?' + given.join('&') : '');
}

/** @param {{status: number, body: Uint8Array}} answer */
export function errorOf({ status, body }) {
  const start = String(body).slice(0, 200);
  if (PROXY_REFUSALS.includes(status)) return new Unavailable(`HTTP_${status}`, start);
  try {
    const { error, text, why, why_is_json: isTable, procedure_error: isMistake } = parse({ body });
    if (isMistake) return new ProcedureError('PROCEDURE_ERROR', why || text);
    const Kind = ERRORS[error] || ERRORS[status] || Invalid;
    if (isTable) return Object.assign(new Kind(error, why), { value: parseExactly(why) });
    if (typeof error === 'string' && text) return new Kind(error, why || text);
  } catch {
    // The answer is from a proxy, which may have forwarded the request first.
  }
  return new (status >= 500 ? InDoubt : Invalid)(`HTTP_${status}`, start);
}

/** @type {(error: unknown, code: string) => boolean} */
export const hasCode = (error, code) =>
  error instanceof KvError && !(error instanceof InDoubt) && error.code === code;

/** A read that has waited for a lock is UNAVAILABLE, and only its text names the lock.
 * @type {(error: KvError) => boolean} */
export const metLock = ({ code, text }) =>
  code === 'LOCKED' || /has been locked for|reserved by a waiting lock/.test(text);

/** @param {unknown} error */
export function unlessMissing(error) {
  if (!hasCode(error, 'NOT_FOUND')) throw error;
  return undefined;
}

/** A number is in Unix milliseconds, and a text is as for kvctl, such as '10m' for that long ago.
 * @typedef {Date | number | string} Moment */

/** @param {Moment} [time] */
export function moment(time) {
  if (time === undefined) return time;
  return typeof time === 'string' ? withZone(time) : `@${(Number(time) / 1000).toFixed(6)}`;
}
