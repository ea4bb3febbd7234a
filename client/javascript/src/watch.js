// SPDX-License-Identifier: Apache-2.0
// Reads server-sent events, and resumes after the last whole one at any gateway.
import { Gap } from './errors.js';
import { backoff, fromJson, pause } from './http.js';

/** A `deleted_range` reaches from `key` to before `end`; an empty `end` is no bound.
 * @typedef {{kind: 'put' | 'deleted' | 'deleted_range', key: Uint8Array, value: Uint8Array, end: Uint8Array,
 *   expired: boolean}} Change */
/** `token` resumes the watch after this event. It is empty until a listing is complete.
 * @typedef {{kind: 'reset' | 'row' | 'listed' | 'change' | 'progress' | 'silent' | 'back', changes: Change[],
 *   token: string}} WatchEvent */

// A gateway sends something at least this often.
const HEARTBEAT_MS = 5000;

/** @type {(data: any) => Change} */
const changeOf = ({ event, key, from, to, value, expired = false }) => ({
  kind: event === 'row' ? 'put' : event, key: fromJson(key || from || ''), value: fromJson(value || ''), end: fromJson(to || ''), expired });

/** Yield the fields of each event once its blank line has arrived.
 * @param {AsyncIterable<Uint8Array>} chunks */
async function* messages(chunks) {
  const decoder = new TextDecoder();
  /** @type {{id?: string, data?: string}} */
  let fields = {}, rest = '';
  try {
    for await (const chunk of chunks) {
      const lines = decoder.decode(chunk, { stream: true }).split('\n');
      lines[0] = rest + lines[0];
      rest = lines.pop() || '';
      for (const line of lines) {
        if (line.startsWith('id:')) fields.id = line.slice('id:'.length).trim();
        if (line.startsWith('data:')) fields.data = line.slice('data:'.length);
        if (line !== '' && line !== '\r') continue;
        if (fields.id !== undefined || fields.data) yield fields;
        fields = {};
      }
    }
  } catch { /* The connection broke, and the caller resumes. */ }
}

/** @param {import('./http.js').Gateways} gateways @param {string} path @param {string} token
 * @param {boolean} lists @param {AbortSignal} [signal] @returns {AsyncGenerator<WatchEvent, void>} */
export async function* follow(gateways, path, token, lists, signal) {
  for (let tries = 0; ; await pause(backoff(tries++), signal)) {
    const answer = await gateways.send('GET', path, {
      kind: 'stream', patience: gateways.patience + HEARTBEAT_MS, headers: token ? { 'Last-Event-ID': token } : {}, signal });
    try {
      if (lists && !token) yield { kind: 'reset', changes: [], token };
      for await (const { id = token, data = '{"event": "progress"}' } of messages(answer.chunks)) {
        const fields = JSON.parse(data), kind = fields.event;
        if (kind === 'gap' && !lists) throw new Gap('GAP', fields.message || 'changes were missed; read the keys again');
        [token, tries] = [kind === 'gap' ? '' : id, 0];
        if (kind === 'gap') break;
        const changes = ['row', 'put', 'deleted'].includes(kind) ? [fields] : fields.changes || [];
        yield { kind: ['put', 'deleted', 'transaction'].includes(kind) ? 'change' : kind, changes: changes.map(changeOf), token };
      }
    } finally {
      answer.close();
    }
    if (!(signal && signal.aborted)) gateways.leave(answer.gateway);
  }
}
