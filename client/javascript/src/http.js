// SPDX-License-Identifier: Apache-2.0
// Sends a request to one gateway after the other, until its outcome is known.
import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import * as http from 'node:http';
import * as https from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import { Conflict, Denied, InDoubt, Invalid, KvError, Lost, Unavailable } from './errors.js';

/** @typedef {string | Uint8Array} Data */
/** @typedef {{kind?: 'write' | 'call' | 'stream', body?: Data, headers?: Record<string, string>,
 *   timeout?: number, patience?: number, signal?: AbortSignal}} Request */
/** `sent` is the monotonic time at which the successful attempt began. Only a stream has `chunks` left.
 * @typedef {{status: number, headers: Record<string, string | undefined>, body: Uint8Array, sent: number,
 *   gateway: number, chunks: AsyncGenerator<Uint8Array>, close: () => void}} Answer */

// Repeats end well before the gateways forget an idempotency key, which is after 24 hours.
const REPEAT_MS_MAX = 12 * 3600 * 1000;
const PAUSE_MS_MIN = 20, PAUSE_MS_MAX = 1000;
// A gateway refuses a larger body by closing the connection, which would leave the write in doubt.
const PUT_BYTES_MAX = 2 ** 20, POST_BYTES_MAX = 16 * 2 ** 20;
// These failures are stored under the idempotency key, so they hold for every copy of a request.
const STORED_FAILURES = ['EXISTS', 'MISMATCH', 'NOT_FOUND', 'NOT_A_NUMBER', 'OVERFLOW'];
/** @type {Record<string, typeof KvError>} */
const ERRORS = {
  401: Denied, 403: Denied, 404: Conflict, 409: Conflict, 410: Lost, 412: Conflict, 500: Conflict,
  503: Unavailable, 504: InDoubt, IN_PROGRESS: InDoubt, SESSION_ENDED: Lost, NO_ROUTE: Invalid,
};

export const now = () => performance.now();
/** @type {(data: Data) => string} */
export const hex = (data) => Buffer.from(data).toString('hex');
/** @type {(data: string | {hex: string}) => Uint8Array} */
export const fromJson = (data) => typeof data === 'string' ? Buffer.from(data) : Buffer.from(data.hex, 'hex');
/** @type {(error: unknown, code: string) => boolean} */
export const hasCode = (error, code) => error instanceof KvError && !(error instanceof InDoubt) && error.code === code;

/** A bigint becomes a string, which the gateway reads exactly.
 * @param {object} fields */
export const toJson = (fields) => JSON.stringify(fields, function (name, value) {
  if (this[name] instanceof Uint8Array) return { hex: hex(this[name]) };
  if (typeof value === 'number' && !Number.isSafeInteger(value)) {
    throw new Invalid('INVALID', `${value} is not an exact integer; use a bigint for large ones`);
  }
  return typeof value === 'bigint' ? String(value) : value;
});

/** @param {string} path @param {Data} key @param {Record<string, Data | undefined>} query */
export function target(path, key, query = {}) {
  const quote = (/** @type {Data} */ data) => hex(data).replace(/../g, (byte) => {
    const character = String.fromCharCode(parseInt(byte, 16));
    return /[\w-]/.test(character) ? character : `%${byte}`;
  });
  const given = Object.entries(query).flatMap(([name, value]) => value === undefined ? [] : `${name}=${quote(value)}`);
  return path + quote(key) + (given.length ? '?' + given.join('&') : '');
}

/** @type {(tries: number, longest?: number) => number} */
export const backoff = (tries, longest = PAUSE_MS_MAX) => Math.min(PAUSE_MS_MIN * 2 ** tries, longest) * (1 + Math.random()) / 2;
/** An abort ends the pause, and the next request reports it.
 * @type {(ms: number, signal?: AbortSignal) => Promise<void>} */
export const pause = (ms, signal) => sleep(Math.max(ms, 0), undefined, { signal }).catch(() => {});

/** @param {Answer} answer */
function errorOf({ status, body }) {
  try {
    const { error, text, why } = JSON.parse(String(body));
    if (typeof error === 'string' && text) return new (ERRORS[error] || ERRORS[status] || Invalid)(error, why || text);
  } catch { /* The answer is from a proxy, which may have forwarded the request first. */ }
  return new (status >= 500 ? InDoubt : Invalid)(`HTTP_${status}`, String(body).slice(0, 200));
}

export class Gateways {
  /** @param {string[]} urls @param {import('./client.js').Options} options */
  constructor(urls, { user, password = '', tls, timeout = Infinity, attemptTimeout = 7000, onRetry = () => {} }) {
    this.urls = urls.map((url) => new URL(url));
    if (!urls.length || this.urls.some((url) => url.username || !(tls ? /^https:$/ : /^https?:$/).test(url.protocol))) {
      throw new TypeError('a gateway is https://HOST:PORT, or without TLS http://HOST:PORT');
    }
    /** @type {{destroy(): void}[]} */
    this.agents = this.urls.map((url) => new (url.protocol === 'https:' ? https : http).Agent({ keepAlive: true, ...tls }));
    this.login = user ? { Authorization: 'Basic ' + Buffer.from(`${user}:${password}`).toString('base64') } : undefined;
    this.timeout = timeout;
    this.patience = attemptTimeout;
    this.onRetry = onRetry;
    this.current = 0;
  }

  /** @param {number} gateway */
  leave(gateway) {
    if (this.current === gateway) this.current = (gateway + 1) % this.urls.length;
  }

  /** @param {number} gateway @param {string} method @param {string} path @param {Request} request
   * @returns {Promise<Answer | KvError>} */
  async attempt(gateway, method, path, { kind, body, headers, patience, signal }) {
    const sent = now(), url = this.urls[gateway], secure = url.protocol === 'https:';
    // Node.js 18 ignores `path` beside an https URL, so the URL is given in parts.
    const request = (secure ? https : http).request({
      hostname: url.hostname.replace(/^\[|]$/g, ''), port: url.port,
      method, path: url.pathname.replace(/\/$/, '') + path, headers, signal, agent: this.agents[gateway] });
    let connected = false, silent = false;
    /** Only the time spent waiting for the gateway counts, not that of a slow reader.
     * @type {<T>(promise: Promise<T>) => Promise<T>} */
    const timed = (promise) => {
      const timer = setTimeout(() => { silent = true; request.destroy(); }, Math.min(Number(patience), 2 ** 31 - 1));
      return promise.finally(() => clearTimeout(timer));
    };
    request.on('socket', (socket) => {
      connected = request.reusedSocket;
      if (!connected) socket.once(secure ? 'secureConnect' : 'connect', () => { connected = true; });
    });
    try {
      /** @type {http.IncomingMessage} */
      const response = await timed(new Promise((resolve, reject) => request.on('response', resolve).on('error', reject).end(body)));
      const chunks = (async function* () {
        const source = response[Symbol.asyncIterator]();
        for (let next; !(next = await timed(source.next())).done;) yield next.value;
      })();
      const parts = [], status = response.statusCode;
      if (kind !== 'stream' || status !== 200) for await (const chunk of chunks) parts.push(chunk);
      return { status, headers: response.headers, body: Buffer.concat(parts), sent, gateway, chunks, close: () => request.destroy() };
    } catch (error) {
      const code = request.socket && request.socket.authorizationError && !connected ? 'CERTIFICATE' : 'NETWORK';
      return new (connected ? InDoubt : Unavailable)(code, `${url.host}: ${silent ? 'no answer in time' : error}`);
    }
  }

  /** Repeat a write under one idempotency key, and a call only while it was not executed.
   * @param {string} method @param {string} path @param {Request} request */
  async send(method, path, request) {
    const { kind, signal, patience = this.patience, timeout = this.timeout } = request;
    const limit = method === 'PUT' ? PUT_BYTES_MAX : POST_BYTES_MAX;
    if (Buffer.byteLength(request.body || '') > limit) throw new Invalid('TOO_LARGE', `the request exceeds ${limit} bytes`);
    /** @type {Record<string, string>} */
    const headers = { 'Content-Type': 'application/json', ...this.login, ...request.headers };
    if (kind === 'write') headers['Idempotency-Key'] = randomUUID();
    const end = now() + Math.min(timeout, kind === 'write' ? REPEAT_MS_MAX : Infinity), untrusted = new Set();
    const aborted = () => signal && signal.aborted && new Unavailable('ABORTED', String(signal.reason));
    for (let tries = 0, inDoubt = false; ; tries++) {
      const gateway = this.current, wait = backoff(tries, Math.min(PAUSE_MS_MAX, patience / 2));
      const answer = aborted() || await this.attempt(gateway, method, path, { ...request, headers, patience });
      if ('status' in answer && answer.status < 300) return answer;
      let error = 'status' in answer ? errorOf(answer) : answer;
      const stored = 'status' in answer && (answer.status === 412 || answer.headers['idempotent-replayed']);
      if (stored || STORED_FAILURES.includes(error.code)) throw error;
      if (error instanceof InDoubt && kind !== 'write' && kind !== 'call') error = new Unavailable(error.code, error.text);
      inDoubt = inDoubt || error instanceof InDoubt;
      error = aborted() || error;
      if (error.code === 'CERTIFICATE') untrusted.add(gateway);
      const failed = !aborted() && (error instanceof InDoubt || error instanceof Unavailable);
      if (failed) this.leave(gateway);
      const hopeless = (inDoubt && kind === 'call') || untrusted.size === this.urls.length;
      if (!(failed || (kind === 'write' && error.code === 'LOCKED')) || hopeless || now() + wait >= end) {
        // A refusal of this copy says nothing about an earlier one.
        throw inDoubt ? new InDoubt(error.code, error.text) : error;
      }
      this.onRetry(error);
      await pause(wait, signal);
    }
  }
}
