// SPDX-License-Identifier: Apache-2.0
// An option has its effect, or causes an error.

const LIFETIMES = ['ttl', 'keepTtl', 'lease'];
const CALL = ['timeout', 'signal'];
const RANGE = ['start', 'end', 'limit', 'reverse'];

/** The options that each operation takes.
 * @type {Record<string, string[]>} */
export const OPERATIONS = {
  Client: ['user', 'password', 'tls', 'timeout', 'attemptTimeout', 'onRetry', 'connections'],
  close: [],
  shutdown: CALL,
  get: [...CALL, 'lock', 'stale', 'at'],
  mget: [...CALL, 'lock'],
  put: [...CALL, ...LIFETIMES, 'lock', 'ifVersion', 'ifAbsent'],
  mput: [...CALL, ...LIFETIMES, 'lock', 'leader'],
  incr: [...CALL, ...LIFETIMES, 'lock', 'leader'],
  delete: [...CALL, 'lock', 'ifVersion'],
  items: [...CALL, ...RANGE, 'keysOnly', 'page', 'at'],
  create: CALL,
  move: CALL,
  where: CALL,
  txn: [...CALL, ...LIFETIMES, 'guards', 'otherwise', 'lock', 'leader'],
  transact: [...CALL, 'prefix', 'lock', 'leader'],
  call: [...CALL, 'wait', 'borrow', 'borrowRead', 'readOnly'],
  callJson: [...CALL, 'wait', 'borrow', 'borrowRead', 'readOnly'],
  loadProgram: CALL,
  dropProgram: CALL,
  listPrograms: CALL,
  showProgram: CALL,
  lock: [...CALL, 'ttl', 'wait', 'shared'],
  lease: [...CALL, 'ttl'],
  elect: [...CALL, 'ttl'],
  watch: [...CALL, 'ordered', 'listing', 'after', 'previous', 'since'],
  history: [...CALL, 'since', 'previous'],
  'hold.release': [],
  'tx.get': [],
  'tx.mget': [],
  'tx.items': RANGE,
  'tx.put': ['ttl', 'keepTtl'],
  'tx.incr': [],
  'tx.delete': [],
};
/** A hold is recognized by this field.
 * @type {Record<string, string>} */
const HOLDS = { lock: 'token', lease: 'token', leader: 'guard' };

const plain = (/** @type {string} */ name) => name.replace(/[_-]/g, '').toLowerCase();

/** Refuse the options of an operation that takes none. As a callback, it may get an index, an event
 * or the name of a signal instead.
 * @param {string} operation @param {unknown} options */
export function takesNone(operation, options) {
  if (options && options.constructor === Object) checked(operation, Object(options));
}

/** Give the options that the operation takes. `if_version` is another spelling of `ifVersion`.
 * @template {object} T @param {string} operation @param {T} options @returns {T} */
export function checked(operation, options) {
  if (options === null) return /** @type {T} */ ({});
  const known = OPERATIONS[operation];
  const takes = `{${known.join(', ')}}`;
  if (typeof options !== 'object' || Array.isArray(options) || 'release' in options) {
    throw new TypeError(`the options of ${operation} must be an object with ${takes}`);
  }
  const taken = Object.fromEntries(known.map((name) => [name, Reflect.get(options, name)]));
  for (const [given, value] of Object.entries(options)) {
    if (value === undefined || value === null || known.includes(given)) continue;
    const name = known.find((each) => plain(each) === plain(given));
    if (!name) throw new TypeError(`${operation} has no option "${given}"; it takes ${takes}`);
    if (taken[name] === undefined) taken[name] = value;
  }
  const isNamed = Object.keys(options).some((name) => plain(name) === 'ifversion');
  if (isNamed && known.includes('ifVersion') && taken.ifVersion === undefined && !taken.ifAbsent) {
    throw new TypeError(
      `the ifVersion of ${operation} is undefined, so the write would have no condition; ` +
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
