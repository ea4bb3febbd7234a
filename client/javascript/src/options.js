// SPDX-License-Identifier: Apache-2.0
// An option has its effect, or causes an error or a warning.
import { warn } from './waits.js';

// A write that ignored one of these would be executed although its caller has ruled that out.
const CONDITIONS = ['ifVersion', 'ifAbsent', 'guards', 'otherwise', 'else', 'lock', 'leader'];
// A write that ignored one of these would give its keys another lifetime.
const LIFETIMES = ['ttl', 'keepTtl', 'lease'];
const WRITE = [...CONDITIONS, ...LIFETIMES];
const CALL = ['timeout', 'signal'];
const RANGE = ['start', 'end', 'limit', 'reverse'];

/** The options that an operation takes, and those of the others that it refuses.
 * @type {Record<string, [string[], string[]?]>} */
export const OPERATIONS = {
  Client: [['user', 'password', 'tls', 'timeout', 'attemptTimeout', 'onRetry', 'connections']],
  close: [[]],
  shutdown: [CALL],
  get: [[...CALL, 'lock', 'stale', 'at']],
  mget: [[...CALL, 'lock']],
  put: [[...CALL, ...LIFETIMES, 'lock', 'ifVersion', 'ifAbsent'], WRITE],
  mput: [[...CALL, ...LIFETIMES, 'lock', 'leader'], WRITE],
  incr: [[...CALL, ...LIFETIMES, 'lock', 'leader'], WRITE],
  delete: [[...CALL, 'lock', 'ifVersion'], CONDITIONS],
  items: [[...CALL, ...RANGE, 'keysOnly', 'page', 'at']],
  create: [CALL, WRITE],
  move: [CALL, WRITE],
  where: [CALL],
  txn: [[...CALL, ...LIFETIMES, 'guards', 'otherwise', 'lock', 'leader'], WRITE],
  transact: [[...CALL, 'prefix', 'lock', 'leader'], WRITE],
  call: [[...CALL, 'wait', 'borrow', 'borrowRead'], CONDITIONS],
  callJson: [[...CALL, 'wait', 'borrow', 'borrowRead'], CONDITIONS],
  loadProgram: [CALL, CONDITIONS],
  dropProgram: [CALL, CONDITIONS],
  listPrograms: [CALL],
  showProgram: [CALL],
  lock: [[...CALL, 'ttl', 'wait', 'shared']],
  lease: [[...CALL, 'ttl']],
  elect: [[...CALL, 'ttl']],
  watch: [[...CALL, 'ordered', 'listing', 'after', 'previous', 'since']],
  history: [[...CALL, 'since', 'previous']],
  'hold.release': [[]],
  'tx.get': [[]],
  'tx.mget': [[]],
  'tx.items': [RANGE],
  'tx.put': [['ttl', 'keepTtl'], WRITE],
  'tx.incr': [[], WRITE],
  'tx.delete': [[], CONDITIONS],
};
/** A hold is recognized by this field.
 * @type {Record<string, string>} */
const HOLDS = { lock: 'token', lease: 'token', leader: 'guard' };
// Each warning is given once, until there are so many.
const WARNINGS_MAX = 1000;

const warned = new Set();
const plain = (/** @type {string} */ name) => name.replace(/[_-]/g, '').toLowerCase();

/** @param {string} text */
function warnOnce(text) {
  if (warned.has(text) || warned.size >= WARNINGS_MAX) return;
  warned.add(text);
  warn(text);
}

/** Warn of the options of an operation that takes none. As a callback, it may get an index or the
 * name of a signal instead.
 * @param {string} operation @param {unknown} options */
export function takesNone(operation, options) {
  if (options && typeof options === 'object') checked(operation, options);
}

/** Give the options that the operation takes. `if_version` is another spelling of `ifVersion`.
 * @template {object} T @param {string} operation @param {T} options @returns {T} */
export function checked(operation, options) {
  const [known, refused = []] = OPERATIONS[operation];
  if (typeof options !== 'object' || Array.isArray(options) || 'release' in options) {
    const text = `the options of ${operation} must be an object with {${known.join(', ')}}`;
    // In `keys.map(kv.delete, kv)`, the options are an index.
    if (refused === WRITE || (refused.length && typeof options !== 'number')) {
      throw new TypeError(text);
    }
    warnOnce(text);
    return /** @type {T} */ ({});
  }
  const taken = Object.fromEntries(known.map((name) => [name, Reflect.get(options, name)]));
  for (const [given, value] of Object.entries(options)) {
    if (value === undefined || value === null || known.includes(given)) continue;
    const matches = (/** @type {string} */ name) => plain(name) === plain(given);
    const name = known.find(matches);
    const text = `${operation} has no option "${given}"; it takes {${known.join(', ')}}`;
    if (name) {
      if (taken[name] === undefined) taken[name] = value;
    } else if (value !== false && refused.some(matches)) {
      throw new TypeError(text);
    } else {
      warnOnce(text);
    }
  }
  const isNamed = Object.keys(options).some((name) => plain(name) === 'ifversion');
  if (isNamed && refused.length && taken.ifVersion === undefined && !taken.ifAbsent) {
    warnOnce(
      `the ifVersion of ${operation} is undefined, so the write has no condition; ` +
        `${operation === 'put' ? 'use ifAbsent' : 'skip it'} if the key was missing`,
    );
  }
  for (const [name, field] of Object.entries(HOLDS)) {
    if (taken[name] && !taken[name][field]) {
      throw new TypeError(`the option "${name}" takes what lock, lease or elect gave, after await`);
    }
  }
  return /** @type {T} */ (taken);
}
