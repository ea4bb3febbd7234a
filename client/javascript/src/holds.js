// SPDX-License-Identifier: Apache-2.0
// Locks, leases and leadership, which renew themselves until they are released.
import { Denied, Lost } from './errors.js';
import { takesNone } from './options.js';
import { send } from './send.js';
import { CLEAN_UP_MS, Call, backoff, now, warn } from './waits.js';

// These are fractions of the TTL, counted from the sending of the last successful renewal. The
// store counts from a later moment, so a holder gives up before anyone else can take its place.
const RENEW_AFTER = 1 / 3;
const TRUST_FOR = 0.9;
// A renewal waits for this fraction at one gateway, which leaves time to try two more.
const PATIENCE = 1 / 5;

/** A lock or a lease. The `token` of a lock is its fencing token. */
export class Hold {
  /** @param {import('./http.js').Gateways} gateways @param {string} path @param {string} token
   * @param {number} ttl @param {number} sent */
  constructor(gateways, path, token, ttl, sent) {
    const controller = new AbortController();
    const patience = Math.min(gateways.patience, PATIENCE * ttl);
    this.token = token;
    /** Only the client reads this. */
    this.wasReleased = false;
    /** Only the client sets this. */
    this.wasLost = false;
    /** @private */
    this.gateways = () => gateways; // A hold that is logged must not show the password.
    gateways.holds.add(this);
    /** This is aborted when the hold is lost or released.
     * @type {AbortSignal} */
    this.signal = controller.signal;
    /** @private */
    this.sent = sent;
    /** @private */
    this.left = (/** @type {number} */ fraction) => this.sent + fraction * ttl - now();
    /** @private */
    this.cause = '';
    /** @private */
    this.end = (/** @type {string} */ why) => controller.abort(new Lost('ENDED', why));
    /** @private */
    this.lose = () => {
      if (this.signal.aborted) return;
      const name = `${path.replace('/v1/', '')}/${token}`;
      const why = this.cause || 'no renewal succeeded in time';
      warn(`${name} is lost, and so are the keys of a lease; take a new one: ${why}`);
      gateways.holds.delete(this);
      this.end(why);
    };
    /** @private @type {(method: string, timeout: number, call: Call) => Promise<{sent: number}>} */
    this.send = (method, timeout, call) =>
      send(gateways, { method, path: `${path}/${token}`, timeout, patience, lane: 'upkeep' }, call);
  }

  /** Whether it is certainly still held. Unlike `signal`, this is right after a stall too. */
  get held() {
    if (this.left(TRUST_FOR) <= 0) this.lose();
    return !this.signal.aborted;
  }

  /** End it, and give false if it had been lost before. If no gateway answers, its TTL ends it.
   * @param {unknown} options */
  async release(options = {}) {
    takesNone('hold.release', options);
    const isFirst = !this.wasReleased;
    if (isFirst && !this.held) this.wasLost = true;
    this.wasReleased = true;
    this.end('it was released');
    const { cleanUps, holds } = this.gateways();
    const call = new Call(cleanUps);
    await this.send('DELETE', this.left(1), call).catch((error) => {
      // After a repeat, the first attempt may have ended it.
      if (error instanceof Lost && isFirst && !call.cause) this.wasLost = true;
    });
    holds.delete(this);
    return !this.wasLost;
  }

  /** Only the client calls this.
   * @param {number} ttl @param {Call} call */
  async start(ttl, call) {
    try {
      // A grant that was waited for has an unknown age.
      if (this.left(RENEW_AFTER) <= 0) this.sent = (await this.send('PUT', ttl, call)).sent;
      call.check();
    } catch (error) {
      this.sent = now(); // It may have just been granted or renewed.
      await call.pause(CLEAN_UP_MS, this.release());
      throw error;
    }
    this.renew();
  }

  /** @private */
  async renew() {
    for (let failures = 0; this.held;) {
      const call = new Call(this.gateways().calls, {
        timeout: this.left(TRUST_FOR),
        signal: this.signal,
      });
      call.cause = this.cause;
      await call.pause(failures ? backoff(failures) : this.left(RENEW_AFTER));
      if (!this.held) return;
      try {
        const { sent } = await this.send('PUT', Infinity, call);
        if (this.held) this.sent = sent;
        this.cause = '';
        failures = 0;
      } catch (error) {
        this.cause = String(error);
        failures++;
        // Any other error may be a proxy's.
        if (error instanceof Lost || error instanceof Denied) this.lose();
      }
    }
  }
}

/** The lease of an election's winner. `guard` holds in a transaction until it is deposed.
 * @typedef {Hold & {guard: import('./client.js').Step}} Leadership */
