// SPDX-License-Identifier: Apache-2.0
// A client for the kv key-value store; see docs/clients/packages.md. Keys and values are given as
// strings or bytes, and returned as Buffers. Durations are in milliseconds.
export * from './client.js';
export * from './errors.js';
export * from './holds.js';
export { Transaction } from './transact.js';

/** @typedef {import('./watch.js').Change} Change */
/** @typedef {import('./watch.js').WatchEvent} WatchEvent */
