// The user's rights, as the gateway last told them. They only decide what the page offers; the
// nodes check each request.
import {json, request} from './api.js';
import {compare, fromJson, nameOf} from './bytes.js';

export const user = {
  isReader: false,
  /** @type {Uint8Array[]} is empty if the user may use all keys */
  prefixes: [],
};

/** @param {AbortSignal} [signal] */
export async function readRights(signal) {
  const {role, prefixes} = await request('user', {}, {signal}, json);
  Object.assign(user, {isReader: role === 'reader', prefixes: prefixes.map(fromJson)});
}

/** @param {Uint8Array} key @param {Uint8Array} prefix */
const begins = (key, prefix) => compare(key.subarray(0, prefix.length), prefix) === 0;

/** @param {Uint8Array} prefix */
export const reachesAll = (prefix) =>
  user.prefixes.length === 0 || user.prefixes.some((own) => begins(prefix, own));

/** @param {Uint8Array} prefix */
export const reachesSome = (prefix) =>
  reachesAll(prefix) || user.prefixes.some((own) => begins(own, prefix));

export const limitText = () =>
  `You may use only keys that begin with ${user.prefixes.map(nameOf).join(' or ')}`;
