// The gateway's public HTTP routes. The password is only ever in this module's memory.
import {encode, toPercent} from './bytes.js';

// The gateway answers within its own timeout, and a quiet watch sends a line every 5 s.
const SILENCE_MS = 45000;

/** @typedef {Record<string, Uint8Array | string | undefined>} Parameters */

// This is relative, so that the console also works under a proxy's sub-path.
const BASE = new URL('../v1/', location.href);

let authorization = '';

/** This gets the events `login`, `reached` and `lost`. */
export const gateway = new EventTarget();

export class Failure extends Error {
  /**
   * @param {number} status is 0 without an answer @param {string} text
   * @param {boolean} isInDoubt @param {string} code is the gateway's name for the error
   */
  constructor(status, text, isInDoubt = status === 0, code = '') {
    super(text);
    this.status = status;
    this.isInDoubt = isInDoubt;
    this.code = code;
  }
}

/** @param {string} user @param {string} password */
export function logIn(user, password) {
  authorization = `Basic ${btoa(String.fromCharCode(...encode(`${user}:${password}`)))}`;
}

export function logOut() {
  authorization = '';
}

// These timeouts have no cause that a user of the console could act on.
const TIMEOUT = /^no answer before the deadline; [^:]*(: (no answer from|could not register) .*)?$/;

/**
 * Return the reason in the gateway's text as a sentence, without what only programs need.
 * @param {string} text
 */
function sentenceOf(text) {
  if (TIMEOUT.test(text)) return 'The cluster did not answer in time; kvctl status tells why.';
  const reason = text.replace(
    /^(the cluster refused|no answer before the deadline;|the disk of) [^:]*: /, '')
    .replace(/ \(requests sent: .*/, '');
  return reason.replace(/^ttl\b/, 'TTL').replace(/^"to"/, 'the partition')
    .replace(/^[a-z]/, (first) => first.toUpperCase()).replace(/\.?$/, '.');
}

/** @param {Response} response */
async function failureOf(response) {
  if (!response.headers.has('Kv-Gate')) {
    gateway.dispatchEvent(new Event('lost'));
    return new Failure(0, `A proxy answered with status ${response.status}, and not the gateway.`);
  }
  if (response.status === 401) return new Failure(401, 'The name or password is missing or wrong.');
  const answer = await response.json();
  const text = sentenceOf(answer.text || answer.error);
  const isInDoubt = Boolean(answer.in_doubt) || answer.error === 'IN_PROGRESS';
  return new Failure(response.status, isInDoubt ? `${text} It is safe to try again.` : text,
    isInDoubt, answer.error);
}

/**
 * Send a request, and give its response to `read`. That function calls `heard` to get more time.
 * @template T
 * @param {string} route @param {Parameters} parameters @param {RequestInit} options
 * @param {(response: Response, heard: () => void) => Promise<T>} read
 */
export async function request(route, parameters, options, read) {
  const query = Object.entries(parameters).flatMap(([name, value]) => {
    if (value === undefined) return [];
    return [`${name}=${toPercent(typeof value === 'string' ? encode(value) : value)}`];
  });
  const login = authorization;
  const controller = new AbortController();
  const abort = () => controller.abort();
  let timer = setTimeout(abort, SILENCE_MS);
  const heard = () => {
    clearTimeout(timer);
    timer = setTimeout(abort, SILENCE_MS);
  };
  const signal = options.signal || new AbortController().signal;
  signal.addEventListener('abort', abort);
  try {
    if (signal.aborted) abort();
    const response = await fetch(new URL(`${route}?${query.join('&')}`, BASE), {
      ...options,
      headers: {...options.headers, ...(login ? {Authorization: login} : {})},
      signal: controller.signal,
      cache: 'no-store',
      credentials: 'omit', // Otherwise the browser would ask for the password, and keep it.
    });
    if (response.headers.has('Kv-Gate')) gateway.dispatchEvent(new Event('reached'));
    // A late refusal of an earlier login says nothing about this one.
    if (response.status === 401 && response.headers.has('Kv-Gate') && login === authorization) {
      gateway.dispatchEvent(new Event('login'));
    }
    if (!response.ok) throw await failureOf(response);
    return await read(response, heard);
  } catch (error) {
    if (error instanceof Failure || signal.aborted) throw error;
    gateway.dispatchEvent(new Event('lost'));
    throw new Failure(0, 'The gateway did not answer. It is safe to try again.');
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', abort);
    abort();
  }
}

/** @param {Response} response @returns {Promise<any>} */
export const json = (response) => response.json();

/** @param {string} route @param {object} body @param {AbortSignal} [signal] */
export function post(route, body, signal) {
  const headers = {'Content-Type': 'application/json'};
  return request(route, {}, {method: 'POST', headers, body: JSON.stringify(body), signal}, json);
}

/**
 * @typedef {object} Entry
 * @property {Uint8Array} value
 * @property {string} version
 * @property {string | null} end the expiry time, in Unix milliseconds
 * @property {string | null} ttl the milliseconds left, or "lease"
 */

/** @param {Response} response */
const versionOf = (response) => (response.headers.get('ETag') || '').replace(/^W\/|"/g, '');

/**
 * Return null if the key does not exist. Only a stale read passes a lock.
 * @param {Uint8Array} key @param {boolean} stale @param {AbortSignal} [signal]
 * @returns {Promise<Entry | null>}
 */
export async function read(key, stale, signal) {
  try {
    return await request('key', {key, stale: `${stale}`, with_ttl: 'true'}, {signal},
      async (response) => ({
        value: new Uint8Array(await response.arrayBuffer()),
        version: versionOf(response),
        end: response.headers.get('Kv-End'),
        ttl: response.headers.get('Kv-Ttl'),
      }));
  } catch (error) {
    if (error instanceof Failure && error.status === 404) return null;
    throw error;
  }
}

/** A write with this as its version replaces whatever the key holds, if it exists. */
export const ANY_VERSION = '*';

/**
 * @typedef {object} Write
 * @property {Uint8Array} key
 * @property {string} version is the one that it replaces; empty if the key must not exist
 * @property {Uint8Array | null} value is null to delete the key
 * @property {string | null} ttl is empty for none; null keeps the key's TTL or lease
 */

/**
 * Return the key's new version, which is empty after a delete, or null if the key had another one
 * than the write expects. A repeat with the same slot gets the first outcome, and changes nothing.
 * @param {Write} write @param {string | null} slot has 32 hex digits; null leaves no receipt
 */
export async function replace({key, version, value, ttl}, slot) {
  /** @type {Record<string, string>} */
  const headers = version === '' ? {'If-None-Match': '*'}
    : {'If-Match': version === ANY_VERSION ? '*' : `"${version}"`};
  try {
    const keeps = value && ttl === null ? 'true' : undefined;
    // The console has no SharedArrayBuffer, which fetch would refuse.
    const body = /** @type {Uint8Array<ArrayBuffer> | null} */ (value);
    const once = slot === null ? undefined : `${slot}.1`;
    return await request('key', {key, keep_ttl: keeps, ttl: ttl || undefined, once},
      {method: value ? 'PUT' : 'DELETE', headers, body},
      (response) => json(response).then(() => versionOf(response)));
  } catch (error) {
    if (error instanceof Failure && error.status === 412) return null;
    throw error;
  }
}

/**
 * Read server-sent events until their stream ends. `take` gets null for one without data.
 * @param {string} route @param {Parameters} parameters @param {AbortSignal} signal
 * @param {(event: any) => void} take
 */
export function stream(route, parameters, signal, take) {
  return request(route, parameters, {signal}, async (response, heard) => {
    if (!response.body) return;
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = '';
    for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
      const lines = piece.value.split('\n');
      heard();
      lines[0] = rest + lines[0];
      rest = lines.pop() || '';
      for (const line of lines) {
        if (line.startsWith('id:')) take(null);
        if (line.startsWith('data:')) take(JSON.parse(line.slice('data:'.length)));
      }
    }
  });
}
