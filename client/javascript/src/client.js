// SPDX-License-Identifier: Apache-2.0
// The operations of a client, and its optimistic transactions.
import { Buffer } from 'node:buffer';
import { Conflict, InDoubt, Lost, ResultsLost, Unavailable } from './errors.js';
import { Hold } from './holds.js';
import { Gateways, backoff, fromJson, hasCode, hex, now, pause, target, toJson } from './http.js';
import { follow } from './watch.js';

/** @typedef {import('./http.js').Data} Data */
/** @typedef {{signal?: AbortSignal}} Abortable */
/** A guard or a step, such as `['incr', 'a', 5]`.
 * @typedef {(Data | number | bigint)[]} Step */
/** Only `get` gives `expires`, and only for a key that has one.
 * @typedef {{key: Uint8Array, value: Uint8Array, version: string, expires?: Date}} Entry */
/** A request moves to the next gateway after a failure or `attemptTimeout`, and no repeat begins after
 * `timeout`. `onRetry` gets the error before each repeat. `tls` has options of `tls.connect`, such as `ca`.
 * @typedef {{user?: string, password?: string, tls?: object, timeout?: number, attemptTimeout?: number,
 *   onRetry?: (error: import('./errors.js').KvError) => void}} Options */

// A candidate looks this often whether the leader has gone.
const ELECTION_POLL_MS = 250;

/** @type {(answer: import('./http.js').Answer) => any} */
const parse = (answer) => JSON.parse(String(answer.body));
/** @type {(answer: import('./http.js').Answer) => string} */
const versionOf = (answer) => String(answer.headers.etag).replace(/^W\/|"/g, '');
/** @type {(version?: string, absent?: boolean) => Record<string, string>} */
const conditions = (version, absent) => ({ ...version !== undefined && { 'If-Match': `"${version}"` }, ...absent && { 'If-None-Match': '*' } });
/** @type {(error: unknown) => undefined} */
const unlessMissing = (error) => {
  if (!hasCode(error, 'NOT_FOUND')) throw error;
  return undefined;
};
/** @type {(http: Gateways, query: Record<string, Data | undefined>, signal?: AbortSignal) => Promise<any>} */
const readPage = (http, query, signal) => http.send('GET', target('/v1/keys', '', query), { signal }).then(parse);
/** An idle snapshot closes by itself, so one attempt is enough.
 * @type {(http: Gateways, name: string, signal?: AbortSignal) => Promise<unknown>} */
const closeSnapshot = (http, name, signal) => http.send('DELETE', target('/v1/snapshots/', name), { timeout: 0, signal }).catch(() => {});

/** @param {Gateways} http @param {Data} key @param {Record<string, string | undefined>} query
 * @param {AbortSignal} [signal] @returns {Promise<Entry | undefined>} */
async function readKey(http, key, query, signal) {
  const answer = await http.send('GET', target('/v1/keys/', key, query), { signal }).catch(unlessMissing);
  const end = answer && answer.headers['kv-end'];
  return answer && { key: Buffer.from(key), value: answer.body, version: versionOf(answer), expires: end ? new Date(Number(end)) : undefined };
}

/** A repeat is harmless: nobody renews a grant whose answer was lost, so its TTL ends it.
 * @param {Gateways} http @param {string} path @param {number} ttl @param {AbortSignal | undefined} signal
 * @param {{keys?: Data[], shared?: boolean, wait_ms?: number}} fields */
async function grant(http, path, ttl, signal, fields = {}) {
  const body = toJson({ ttl_ms: Math.ceil(ttl), ...fields }), end = now() + http.timeout;
  for (;;) {
    const answer = await http.send('POST', path, { body, patience: http.patience + (fields.wait_ms || 0), signal });
    const { lock_token: token, lease } = parse(answer), hold = new Hold(http, path, token || lease, ttl, answer.sent);
    try {
      await hold.start(ttl, signal);
      return hold;
    } catch (error) { // The grant ended before it could be confirmed.
      if (!(error instanceof Lost || error instanceof Unavailable) || now() >= end) throw error;
    }
  }
}

/** A client of one cluster. Any number of its operations may be in flight. */
export class Client {
  /** @param {string | string[]} gateways URLs, in an array or with commas. @param {Options} options */
  constructor(gateways, options = {}) {
    /** @private */
    this.http = new Gateways(typeof gateways === 'string' ? gateways.split(',') : gateways, options);
  }

  /** Close the connections. Watches, locks and leases must be ended separately, and keep a program alive. */
  close() {
    for (const agent of this.http.agents) agent.destroy();
  }

  /** Read a key, or give undefined if it does not exist.
   * @param {Data} key @param {Abortable & {lock?: Hold, stale?: boolean}} options */
  get(key, { lock, stale, signal } = {}) {
    return readKey(this.http, key, { lock_token: lock && lock.token, stale: stale ? 'true' : undefined }, signal);
  }

  /** Write a key, and give its version. A condition that fails throws Conflict.
   * @param {Data} key @param {Data} value
   * @param {Abortable & {ttl?: number, keepTtl?: boolean, lease?: Hold, lock?: Hold, ifVersion?: string, ifAbsent?: boolean}} options */
  async put(key, value, { ttl, keepTtl, lease, lock, ifVersion, ifAbsent, signal } = {}) {
    const path = target('/v1/keys/', key, {
      keep_ttl: keepTtl ? 'true' : undefined,
      ttl: ttl === undefined ? ttl : `${Math.ceil(ttl)}ms`, lease: lease && lease.token, lock_token: lock && lock.token });
    const headers = conditions(ifVersion, ifAbsent);
    return versionOf(await this.http.send('PUT', path, { kind: 'write', body: Buffer.from(value), headers, signal }));
  }

  /** Delete a key, and give whether it existed.
   * @param {Data} key @param {Abortable & {lock?: Hold, ifVersion?: string}} options */
  async delete(key, { lock, ifVersion, signal } = {}) {
    const path = target('/v1/keys/', key, { lock_token: lock && lock.token });
    return Boolean(await this.http.send('DELETE', path, { kind: 'write', headers: conditions(ifVersion), signal }).catch(unlessMissing));
  }

  /** Add to a number, and give the exact sum. This may throw ResultsLost.
   * @param {Data} key @param {number | bigint} by @param {Abortable} options */
  async incr(key, by = 1, { signal } = {}) {
    return BigInt(String((await this.txn([['incr', key, by]], { signal })).values()[0]));
  }

  /** Yield the keys with a prefix in order, all from one snapshot.
   * @param {Data} prefix @param {Abortable & {page?: number}} options @returns {AsyncGenerator<Entry, void>} */
  async *items(prefix = '', { page = 1000, signal } = {}) {
    let rows = { more: true, snapshot: 'new', cursor: undefined, result: [], versions: [] };
    try {
      while (rows.more) {
        rows = await readPage(this.http, { prefix, snapshot: rows.snapshot, limit: String(page), cursor: rows.cursor }, signal);
        yield* rows.result.map((row, i) => ({ key: fromJson(row[0]), value: fromJson(row[1]), version: rows.versions[i] }));
      }
    } finally {
      if (rows.snapshot !== 'new') await closeSnapshot(this.http, rows.snapshot, signal);
    }
  }

  /** Run the steps if all guards hold, or else `otherwise`. `values` gives the result of each step
   * that ran, and may throw ResultsLost.
   * @param {Step[]} steps @param {Abortable & {guards?: Step[], otherwise?: Step[], ttl?: number, lease?: Hold, lock?: Hold}} options
   * @returns {Promise<{held: boolean, values: () => (Uint8Array | undefined)[]}>} */
  async txn(steps, { guards, otherwise, ttl, lease, lock, signal } = {}) {
    const body = toJson({
      guards, ops: steps, else: otherwise, ttl_ms: ttl && Math.ceil(ttl), lease: lease && lease.token, lock_token: lock && lock.token });
    const { guards_held: held, rows } = parse(await this.http.send('POST', '/v1/txn', { kind: 'write', body, signal }));
    const values = () => {
      if (!rows) throw new ResultsLost('RESULTS_LOST', 'executed once, but the results are lost; read the keys');
      return rows.map((/** @type {any[]} */ [, value]) => value === null ? undefined : fromJson(value));
    };
    return { held, values };
  }

  /** Run a function on a snapshot of `prefix` and commit its writes; repeat on a conflict.
   * @template T @param {(tx: Transaction) => T | Promise<T>} run
   * @param {Abortable & {prefix?: Data, lock?: Hold, leader?: import('./holds.js').Leadership}} options @returns {Promise<T>} */
  async transact(run, { prefix = '', lock, leader, signal } = {}) {
    const end = now() + this.http.timeout;
    for (let tries = 0; ; tries++) {
      /** @type {Attempt} */
      const attempt = { guards: new Map(leader ? [['leader', leader.guard]] : []), writes: new Map(), failures: [] };
      try {
        const value = await run(new Transaction(this.http, prefix, attempt, signal));
        if (attempt.failures.length) throw attempt.failures[0]; // The function has caught it, but no guard covers that read.
        const steps = [...attempt.writes].map(([key, data]) => data ? ['put', fromJson({ hex: key }), data] : ['delete', fromJson({ hex: key })]);
        if (!(steps.length || leader) || (await this.txn(steps, { guards: [...attempt.guards.values()], lock, signal })).held) return value;
      } catch (error) {
        if (!hasCode(error, 'SNAPSHOT_TOO_OLD')) throw error;
      } finally {
        if (attempt.snapshot) await attempt.snapshot.then((name) => closeSnapshot(this.http, name, signal), () => {});
      }
      if (leader && !(await this.txn([], { guards: [leader.guard], signal })).held) {
        await leader.release();
        throw new Lost('DEPOSED', 'this client is no longer the leader; not executed');
      }
      if (now() >= end) throw new Conflict('CONFLICT', 'other clients kept changing what was read; not executed');
      await pause(backoff(tries), signal);
    }
  }

  /** Call a procedure. A call that may have been executed is not repeated.
   * @param {string} tag @param {string} procedure @param {Data} argument @param {Abortable & {wait?: number}} options */
  async call(tag, procedure, argument = '', { wait = 0, signal } = {}) {
    const body = toJson({ tag, procedure, argument, wait_ms: Math.ceil(wait) });
    return fromJson(parse(await this.http.send('POST', '/v1/call', { kind: 'call', body, patience: this.http.patience + wait, signal })).result || '');
  }

  /** Lock all keys. Throw Conflict if another holder keeps one for longer than `wait`.
   * @param {Data | Data[]} keys @param {Abortable & {ttl?: number, wait?: number, shared?: boolean}} options */
  async lock(keys, { ttl = 10000, wait = Infinity, shared, signal } = {}) {
    for (const end = now() + wait; ;) {
      // The wait has turns, because a paused gateway looks like a lock that stays taken.
      const turn = Math.ceil(Math.max(0, Math.min(end - now(), this.http.patience)));
      try {
        return await grant(this.http, '/v1/locks', ttl, signal, { keys: Array.isArray(keys) ? keys : [keys], shared, wait_ms: turn });
      } catch (error) {
        if (!hasCode(error, 'LOCKED') || now() >= end) throw error;
      }
    }
  }

  /** Open a lease, to which `put` and `txn` can bind keys.
   * @param {Abortable & {ttl?: number}} options */
  lease({ ttl = 10000, signal } = {}) {
    return grant(this.http, '/v1/leases', ttl, signal);
  }

  /** Wait until this client leads. The key holds `name` for as long as it does.
   * @param {Data} key @param {Data} name @param {Abortable & {ttl?: number}} options
   * @returns {Promise<import('./holds.js').Leadership>} */
  async elect(key, name, { ttl, signal } = {}) {
    for (; ; await pause(ELECTION_POLL_MS, signal)) {
      if (await this.get(key, { signal })) continue;
      const lease = await this.lease({ ttl, signal });
      const outcome = await this.put(key, name, { lease, ifAbsent: true, signal }).catch((error) => error);
      if (typeof outcome === 'string' && lease.held) return Object.assign(lease, { guard: ['version', key, outcome] });
      await lease.release(); // This also undoes a write in doubt.
      if (typeof outcome !== 'string' && ![Conflict, Lost, InDoubt].some((kind) => outcome instanceof kind)) throw outcome;
    }
  }

  /** Yield the changes after the token `after`, or else from the first event on. With `listing`, a watch without a
   * token begins with a `reset` and the existing keys, and does so again after a gap. Otherwise a gap throws Gap.
   * @param {Data} prefix @param {Abortable & {ordered?: boolean, listing?: boolean, after?: string}} options */
  watch(prefix = '', { ordered = false, listing = false, after = '', signal } = {}) {
    return follow(this.http, target('/v1/watch', '', { prefix, ordered: String(ordered), list: String(listing) }), after, listing, signal);
  }
}

/** What `transact` commits. The keys of `writes` are in hex.
 * @typedef {{guards: Map<string, Step>, writes: Map<string, Uint8Array | undefined>, failures: unknown[],
 *   snapshot?: Promise<string>}} Attempt */

/** One attempt of `transact`. Its reads see a snapshot and its own writes. */
export class Transaction {
  /** @param {Gateways} http @param {Data} prefix @param {Attempt} attempt @param {AbortSignal} [signal] */
  constructor(http, prefix, attempt, signal) {
    const open = () => readPage(http, { prefix, snapshot: 'new', limit: '1', keys_only: 'true' }, signal).then((page) => page.snapshot);
    /** @private */
    this.state = { http, signal, ...attempt, snapshot: () => attempt.snapshot || (attempt.snapshot = open()) };
  }

  /** @param {Data} key */
  async get(key) {
    const { http, signal, guards, writes, failures, snapshot } = this.state;
    if (writes.has(hex(key))) return writes.get(hex(key));
    const entry = await snapshot().then((name) => readKey(http, key, { snapshot: name }, signal)).catch((error) => {
      failures.push(error);
      throw error;
    });
    guards.set(hex(key), ['version', Buffer.from(key), entry ? entry.version : '']);
    return entry && entry.value;
  }

  /** @param {Data} key @param {Data} value */
  put(key, value) {
    this.state.writes.set(hex(key), Buffer.from(value));
  }

  /** @param {Data} key */
  delete(key) {
    this.state.writes.set(hex(key), undefined);
  }
}
