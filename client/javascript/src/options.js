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
  step: ['ttl', 'lease'],
  transact: [...CALL, 'prefix', 'lock', 'leader'],
  transactDetailed: [...CALL, 'prefix', 'lock', 'leader'],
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

const DURATIONS = ['ttl', 'wait', 'timeout', 'attemptTimeout'];

const plain = (/** @type {string} */ name) => name.replace(/[_-]/g, '').toLowerCase();

/** A write depends on these options. Each has those that may take its place.
 * @type {Record<string, string[]>} */
const GUARDS = { ifVersion: ['ifAbsent'], guards: [] };

/** A guard that is named without a value is what a missing key leaves. No method gives nothing in
 * place of a lock, a lease or a leader, so those options may be undefined.
 * @param {string} operation @param {object} options @param {Record<string, any>} taken */
function refuseDroppedGuards(operation, options, taken) {
  const named = Object.keys(options).map(plain);
  for (const [name, substitutes] of Object.entries(GUARDS)) {
    const isNamed = name in taken && (name in options || named.includes(plain(name)));
    // An empty version is a condition, which fails.
    if (!isNamed || taken[name] || (name === 'ifVersion' && taken[name] === '')) continue;
    if (!substitutes.some((other) => taken[other])) {
      const remedy =
        name === 'ifVersion'
          ? `${operation === 'put' ? 'use ifAbsent' : 'skip it'} if the key was missing`
          : 'give it a value, or leave the option out';
      throw new TypeError(
        `the ${name} of ${operation} is ${JSON.stringify(taken[name])}, ` +
          `so the write would not depend on it; ${remedy}`,
      );
    }
    taken[name] = undefined;
  }
}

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
  refuseDroppedGuards(operation, options, taken);
  for (const name of DURATIONS) {
    if (taken[name] instanceof Date) {
      throw new TypeError(
        `the option "${name}" takes milliseconds, not a Date; give date - Date.now()`,
      );
    }
  }
  for (const [name, field] of Object.entries(HOLDS)) {
    const hold = /** @type {Record<string, unknown> | undefined} */ (taken[name]);
    if (hold && !hold[field]) {
      throw new TypeError(`the option "${name}" takes what lock, lease or elect gave, after await`);
    }
  }
  return /** @type {T} */ (taken);
}
