// SPDX-License-Identifier: Apache-2.0
// Waits for time and for a connection, which a deadline or a signal can end.
import { emitWarning } from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { Unavailable } from './errors.js';

const PAUSE_MS_MIN = 20;
export const PAUSE_MS_MAX = 1000;
// A longer timer would fire at once.
const TIMER_MS_MAX = 2 ** 31 - 1;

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

/** What the requests of one call share: a deadline, a signal, and a lane of connections. */
export class Call {
  /** @param {{timeout?: number, signal?: AbortSignal, lock?: unknown, lease?: unknown,
   *   leader?: unknown}} options */
  constructor({ timeout, signal, lock, lease, leader } = {}) {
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
    const aborted = this.signal && this.signal.aborted && String(this.signal.reason);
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

  /** This ends early with the call, which the next request then reports.
   * @param {number} ms */
  pause(ms) {
    const time = Math.max(0, Math.min(ms, this.end - now() + 1, TIMER_MS_MAX));
    return sleep(time, undefined, { signal: this.signal }).catch(() => {});
  }
}

/** In each lane, the first `width` requests run, and the others wait in their order. */
export class Lanes {
  constructor() {
    /** @type {Map<string, {running: number, queue: Set<() => void>}>} */
    this.lanes = new Map();
  }

  /** @param {string} name */
  hasQueue(name) {
    const lane = this.lanes.get(name);
    return Boolean(lane && lane.queue.size);
  }

  /** Give the function that leaves the lane.
   * @param {string} name @param {number} width @param {Call} call @param {number} end */
  async enter(name, width, call, end) {
    call.check();
    const lane = this.lanes.get(name) || { running: 0, queue: new Set() };
    this.lanes.set(name, lane);
    if (lane.running < width) lane.running++;
    else await awaitTurn(lane.queue, call, end);
    return () => {
      const [next] = lane.queue;
      if (next) next();
      else if (--lane.running === 0) this.lanes.delete(name);
    };
  }
}

/** @param {Set<() => void>} queue @param {Call} call @param {number} end */
function awaitTurn(queue, call, end) {
  const waiting = 'earlier requests of this client hold all its connections';
  return new Promise((resolve, reject) => {
    const cancel = at(Math.min(end, call.end), giveUp);
    if (call.signal) call.signal.addEventListener('abort', giveUp);
    queue.add(leaveQueue);

    function leaveQueue() {
      queue.delete(leaveQueue);
      cancel();
      if (call.signal) call.signal.removeEventListener('abort', giveUp);
      resolve(undefined);
    }
    function giveUp() {
      reject(call.failure(waiting) || new Unavailable('QUEUED', waiting));
      leaveQueue();
    }
  });
}
