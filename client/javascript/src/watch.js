// SPDX-License-Identifier: Apache-2.0
// Reads server-sent events, and resumes after the last whole one at any gateway.
import { Gap, Unavailable } from './errors.js';
import { send } from './send.js';
import { backoff, now } from './waits.js';
import { fromJson } from './wire.js';

/** A `deleted_range` reaches from `key` to before `end`; an empty `end` is no bound.
 * @typedef {{kind: 'put' | 'deleted' | 'deleted_range', key: Uint8Array, value: Uint8Array,
 *   end: Uint8Array, expired: boolean, version: string,
 *   previous?: import('./client.js').Entry}} Change */
/** `token` resumes the watch after this event. It is empty until a listing is complete.
 * @typedef {{kind: 'reset' | 'row' | 'listed' | 'change' | 'progress' | 'silent' | 'back',
 *   changes: Change[], token: string}} WatchEvent */

// A gateway sends something at least this often.
const HEARTBEAT_MS = 5000;

// A listing that breaks off begins again, but not for ever.
const LISTINGS_MAX = 3;

/** A version can have more digits than a number keeps. Inside a string, quotes are escaped.
 * @type {(text: string) => any} */
const parse = (text) => JSON.parse(text.replace(/([{,]"version":)(\d+)/g, '$1"$2"'));

/** @param {any} data */
function versionOf({ version, version_group: group }) {
  if (version === undefined) return '';
  return BigInt(version).toString(16).padStart(16, '0') + group.toString(16).padStart(4, '0');
}

/** @type {(data: any, version: string) => Change} */
const changeOf = ({ event, key, from, to, value, expired = false, previous }, version) => ({
  kind: event === 'row' ? 'put' : event,
  key: fromJson(key || from || ''),
  value: fromJson(value || ''),
  end: fromJson(to || ''),
  expired,
  version,
  previous: previous
    ? { key: fromJson(key), value: fromJson(previous.value), version: versionOf(previous) }
    : undefined,
});

/** Yield the fields of each event once its blank line has arrived.
 * @param {AsyncIterable<Uint8Array>} chunks @param {{reason: string}} end */
async function* messages(chunks, end) {
  const decoder = new TextDecoder();
  /** @type {{id?: string, data?: string}} */
  let fields = {};
  let rest = '';
  try {
    for await (const chunk of chunks) {
      const lines = decoder.decode(chunk, { stream: true }).split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop() || '';
      for (const line of lines) {
        if (line.startsWith('id:')) fields.id = line.slice('id:'.length).trim();
        if (line.startsWith('data:')) fields.data = line.slice('data:'.length);
        if (line.startsWith('reason:')) end.reason = line.slice('reason:'.length).trim();
        if (line !== '' && line !== '\r') continue;
        if (fields.id !== undefined || fields.data) yield fields;
        fields = {};
      }
    }
  } catch {
    /* The connection broke, and the caller resumes. */
  }
}

/** @param {import('./http.js').Gateways} gateways @param {import('./wire.js').Query} query
 * @param {string} token @param {import('./waits.js').Call} call
 * @returns {AsyncGenerator<WatchEvent, void>} */
export async function* follow(gateways, query, token, call, path = '/v1/watch') {
  const lists = Boolean(query.list);
  const patience = gateways.patience + HEARTBEAT_MS;
  let heard = now();
  let broken = 0; // This many listings in a row have broken off.
  for (let tries = 0; ; await call.pause(backoff(tries++))) {
    const headers = token ? { 'Last-Event-ID': token } : undefined;
    const answer = await send(
      gateways,
      { method: 'GET', path, query, kind: 'stream', patience, headers },
      call,
    );
    const end = { reason: 'its connection ended', isAmidRows: false };
    const events = messages(answer.chunks, end);
    try {
      if (lists && !token) yield { kind: 'reset', changes: [], token };
      for await (const { id = token, data = '{"event": "progress"}' } of events) {
        const fields = parse(data);
        const kind = fields.event;
        call.cause = 'the watch was running';
        call.check();
        heard = now();
        if (kind === 'row') end.isAmidRows = true;
        if (kind === 'listed') [end.isAmidRows, broken] = [false, 0];
        if (kind === 'gap' && !lists)
          throw new Gap('GAP', fields.message || 'changes were missed; read the keys again');
        [token, tries] = [kind === 'gap' ? '' : id, 0];
        if (kind === 'gap') break;
        const changes = ['row', 'put', 'deleted'].includes(kind) ? [fields] : fields.changes || [];
        yield {
          kind: ['put', 'deleted', 'transaction'].includes(kind) ? 'change' : kind,
          changes: changes.map((/** @type {any} */ change) => changeOf(change, versionOf(fields))),
          token,
        };
      }
    } finally {
      answer.close();
    }
    call.check();
    gateways.leave(answer.gateway);
    if (end.isAmidRows && ++broken >= LISTINGS_MAX)
      throw new Unavailable(
        'UNAVAILABLE',
        `the listing broke off ${LISTINGS_MAX} times; read its rows faster, or check the ` +
          `gateways and any proxy; the last cause: ${end.reason}`,
      );
    gateways.warn(heard + HEARTBEAT_MS, 'WATCH', 'no event arrives; a proxy may buffer them');
  }
}
