// SPDX-License-Identifier: Apache-2.0
// Waits for time and for a connection, which a deadline or a signal can end.
import { readFileSync } from 'node:fs';
import { emitWarning } from 'node:process';
import { Unavailable } from './errors.js';

const PAUSE_MS_MIN = 20;
export const PAUSE_MS_MAX = 1000;
// A longer timer would fire at once.
const TIMER_MS_MAX = 2 ** 31 - 1;
// A clean-up delays its caller for at most this long.
export const CLEAN_UP_MS = 1000;
// A request that takes this long probably waits for a lock or a failed partition.
const STALL_MS = 250;
// Beside such a request, so does one that has taken this many times as long as the last to end.
const STALL_FACTOR = 2;
// The program needs its other files, and renewals need connections.
const STALLED_MAX = filesMax() / 2;
// All lanes of all clients share those files.
let allStalled = 0;

function filesMax() {
  try {
    return parseInt(readFileSync('/proc/self/limits', 'utf8').split('open files')[1]) || Infinity;
  } catch {
    return Infinity;
  }
}

export const now = () => performance.now();
/** @type {(text: string) => void} */
export const warn = (text) => emitWarning(text, 'KvWarning');
/** @type {(tries: number, longest?: number) => number} */
export const backoff = (tries, longest = PAUSE_MS_MAX) =>
  (Math.min(PAUSE_MS_MIN * 2 ** tries, longest) * (1 + Math.random())) / 2;

/** Act at this time and, unlike a plain timer, never before it. The result cancels that.
 * @param {number} time @param {() => void} action */
export function at(time, action) {
  if (time === Infinity) return () => {};
  const start = () => setTimeout(fire, Math.max(1, Math.min(time - now(), TIMER_MS_MAX)));
  let timer = start();
  function fire() {
    if (now() < time) timer = start();
    else action();
  }
  return () => clearTimeout(timer);
}

/** Calls that end together. An AbortSignal gets slow with thousands of listeners. */
export class Scope {
  constructor() {
    this.ended = false;
    /** @type {Set<() => void>} */
    this.listeners = new Set();
  }

  end() {
    this.ended = true;
    for (const listener of this.listeners) listener();
  }
}

/** What the requests of one call share: a deadline, a signal, and a lane of connections. */
export class Call {
  /** @param {Scope} scope
   * @param {{timeout?: number, signal?: AbortSignal, lock?: unknown, lease?: unknown,
   *   leader?: unknown}} options */
  constructor(scope, { timeout, signal, lock, lease, leader } = {}) {
    this.scope = scope;
    this.timeout = timeout;
    this.signal = signal;
    this.end = timeout === undefined ? Infinity : now() + timeout;
    /** A holder's requests have their own connections, because the others may wait for it. */
    this.lane = lock ? 'lock' : lease || leader ? 'lease' : '';
    /** This says why the call has not returned yet. */
    this.cause = '';
  }

  /** Give the call's error if it has ended. */
  failure(waiting = 'nothing was sent') {
    const aborted = this.scope.ended
      ? 'the client was shut down'
      : this.signal && this.signal.aborted && String(this.signal.reason);
    if (!aborted && now() < this.end) return undefined;
    return new Unavailable('ABORTED', `${aborted || 'timed out'}; ${this.cause || waiting}`);
  }

  check() {
    const error = this.failure();
    if (error) throw error;
  }

  /** Whether it has ended because its time is over, and not because its caller lost interest. */
  get late() {
    const reason = this.signal && this.signal.reason;
    return now() >= this.end || Boolean(reason && reason.name === 'TimeoutError');
  }

  /** Act when its signal or scope ends it. The result cancels that.
   * @param {() => void} action */
  onAbort(action) {
    const { scope, signal } = this;
    scope.listeners.add(action);
    if (signal) signal.addEventListener('abort', action);
    return () => {
      scope.listeners.delete(action);
      if (signal) signal.removeEventListener('abort', action);
    };
  }

  /** This ends early with the promise or the call, which the next request then reports.
   * @param {number} ms @param {Promise<unknown>} [promise] @returns {Promise<void>} */
  pause(ms, promise) {
    return new Promise((resolve) => {
      const end = this.failure() ? 0 : Math.min(now() + ms, this.end);
      const cancels = [at(end, finish), this.onAbort(finish)];
      if (promise) promise.then(finish, finish);
      function finish() {
        for (const cancel of cancels) cancel();
        resolve();
      }
    });
  }
}

/** @typedef {{began: number, admit?: (nothing?: unknown) => void}} Place */

/** The first `width` requests run, and the others wait in their order. In an elastic lane, a
 * stalled request frees its place and keeps its connection. */
class Lane {
  /** @param {number} width @param {boolean} elastic */
  constructor(width, elastic) {
    this.width = width;
    this.elastic = elastic;
    /** @type {Set<Place>} */
    this.queued = new Set();
    /** @type {Set<Place>} */
    this.running = new Set();
    /** @type {Set<Place>} */
    this.stalled = new Set();
    this.cancelTimer = () => {};
  }

  advance(endedBegan = -Infinity) {
    const { queued, running, stalled } = this;
    const [longest] = stalled;
    let limit = this.elastic ? now() - STALL_MS : -Infinity;
    if (longest && longest.began <= limit) {
      limit = Math.max(limit, now() - STALL_FACTOR * (now() - endedBegan));
    }
    for (const place of running) {
      if (place.began > limit || allStalled >= STALLED_MAX) break;
      running.delete(place);
      stalled.add(place);
      allStalled++;
    }
    for (const place of queued) {
      if (running.size >= this.width) break;
      queued.delete(place);
      running.add(place);
      place.began = now();
      if (place.admit) place.admit();
    }
    this.cancelTimer();
    if (this.elastic && queued.size && allStalled < STALLED_MAX) {
      const [oldest] = running;
      this.cancelTimer = at(oldest.began + STALL_MS, () => this.advance());
    }
  }
}

export class Lanes {
  constructor() {
    /** @type {Map<string, Lane>} */
    this.lanes = new Map();
  }

  /** Give the function that leaves the lane.
   * @param {string} name @param {number} width @param {Call} call @param {number} end */
  async enter(name, width, call, end, elastic = false) {
    call.check();
    const lane = this.lanes.get(name) || new Lane(width, elastic);
    /** @type {Place} */
    const place = { began: -Infinity };
    const leave = () => {
      if (lane.stalled.has(place)) allStalled--;
      for (const places of [lane.queued, lane.running, lane.stalled]) places.delete(place);
      lane.advance(place.began);
      if (!lane.running.size && !lane.stalled.size) this.lanes.delete(name);
    };
    this.lanes.set(name, lane);
    lane.queued.add(place);
    lane.advance();
    if (lane.queued.has(place)) {
      await call.pause(end - now(), new Promise((resolve) => (place.admit = resolve)));
    }
    if (!lane.queued.has(place)) return leave;
    leave();
    const waiting = 'earlier requests of this client hold all its connections';
    throw call.failure(waiting) || new Unavailable('QUEUED', waiting);
  }
}
