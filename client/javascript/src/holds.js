// SPDX-License-Identifier: Apache-2.0
// Locks, leases and leadership, which renew themselves until they are released.
import { Lost } from './errors.js';
import { now, pause } from './http.js';

// These are fractions of the TTL, counted from the sending of the last successful renewal. The
// store counts from a later moment, so a holder gives up before anyone else can take its place.
const RENEW_AFTER = 1 / 3, TRUST_FOR = 0.9;
// A renewal waits for this fraction at one gateway, which leaves time to try two more.
const PATIENCE = 1 / 5;

/** A lock or a lease. The `token` of a lock is its fencing token. */
export class Hold {
  /** @param {import('./http.js').Gateways} gateways @param {string} path @param {string} token
   * @param {number} ttl @param {number} sent */
  constructor(gateways, path, token, ttl, sent) {
    const controller = new AbortController(), patience = Math.min(gateways.patience, PATIENCE * ttl);
    this.token = token;
    /** This is aborted when the hold is lost or released. */
    this.signal = controller.signal;
    /** @private */
    this.sent = sent;
    /** @private */
    this.left = (/** @type {number} */ fraction) => this.sent + fraction * ttl - now();
    /** @private */
    this.end = (/** @type {string} */ why) => controller.abort(new Lost('ENDED', why));
    /** @private @type {(method: string, timeout: number, signal?: AbortSignal) => Promise<{sent: number}>} */
    this.send = (method, timeout, signal) => gateways.send(method, `${path}/${token}`, { timeout, patience, signal });
  }

  /** Whether it is certainly still held. Unlike `signal`, this is right after a blocked event loop too. */
  get held() {
    if (this.left(TRUST_FOR) <= 0) this.end('no renewal succeeded in time');
    return !this.signal.aborted;
  }

  /** End it. If no gateway answers, its TTL ends it. */
  async release() {
    this.end('it was released');
    await this.send('DELETE', this.left(1)).catch(() => {});
  }

  /** Only the client calls this.
   * @param {number} ttl @param {AbortSignal} [signal] */
  async start(ttl, signal) {
    // A grant that was waited for has an unknown age.
    if (this.left(RENEW_AFTER) <= 0) this.sent = (await this.send('PUT', ttl, signal)).sent;
    const expire = async () => {
      while (this.held) await pause(this.left(TRUST_FOR), this.signal);
    };
    const renew = async () => {
      while (this.held) {
        await pause(this.left(RENEW_AFTER), this.signal);
        const { sent } = await this.send('PUT', this.left(TRUST_FOR), this.signal);
        if (this.held) this.sent = sent;
      }
    };
    Promise.all([expire(), renew()]).catch((error) => this.end(String(error)));
  }
}

/** The lease of an election's winner. `guard` holds in a transaction until it is deposed.
 * @typedef {Hold & {guard: import('./client.js').Step}} Leadership */
