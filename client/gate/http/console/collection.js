// Reads the kind, count and size of a Redis collection from its key's value. The stored forms are
// described in client/collections/collection.h.
import {sizeText} from './bytes.js';

const MARK = [0xff, 0xff, 0xff, 0x6b, 0x76, 0x01];
const FLAT_COUNT_AT = 9;
const HEAD_TREES_AT = 32;
const STREAM_COUNTERS = 5;

// An item's weight has this many bytes more, as in redis_tree_weigh.
const ITEM_BYTES = 4;
const SCORE_BYTES = 10;

/** @type {Record<string, {name: string, one: string, many: string, trees: number} | undefined>} */
const KINDS = {
  h: {name: 'hash', one: 'field', many: 'fields', trees: 1},
  l: {name: 'list', one: 'element', many: 'elements', trees: 3},
  s: {name: 'set', one: 'member', many: 'members', trees: 1},
  t: {name: 'stream', one: 'entry', many: 'entries', trees: 3},
  z: {name: 'sorted set', one: 'member', many: 'members', trees: 1},
};

/** @param {Uint8Array} value */
function formOf(value) {
  if (!MARK.every((byte, i) => value[i] === byte)) return null;
  const [first, second] = String.fromCharCode(...value.subarray(MARK.length, MARK.length + 2));
  return {isPaged: first === 'P', kind: KINDS[first === 'P' ? second : first]};
}

/**
 * Return the kind of Redis collection that a value stores, or null.
 * @param {Uint8Array} value
 */
export function collectionOf(value) {
  const form = formOf(value);
  return form && (form.kind?.name || 'collection');
}

/** Reads the few types of MessagePack that a head has. Anything else is a RangeError. */
class Reader {
  /** @param {Uint8Array} bytes @param {number} at */
  constructor(bytes, at) {
    this.bytes = bytes;
    this.at = at;
  }

  /** @param {number} size */
  take(size) {
    if (this.at + size > this.bytes.length) throw new RangeError('The value ends too early.');
    this.at += size;
    return this.bytes.subarray(this.at - size, this.at);
  }

  /** @param {number} size */
  bigEndian(size) {
    return this.take(size).reduce((sum, byte) => 256 * sum + byte, 0);
  }

  /** Return an unsigned integer, or the size of a binary string. */
  next() {
    const type = this.bigEndian(1);
    if (type < 0x80) return type;
    if (type >= 0xcc && type <= 0xcf) return this.bigEndian(1 << (type - 0xcc));
    if (type >= 0xc4 && type <= 0xc6) return this.take(this.bigEndian(1 << (type - 0xc4))).length;
    throw new RangeError('The value has an unknown type.');
  }

  /** Return false after skipping a nil. */
  hasNext() {
    if (this.bytes[this.at] !== 0xc0) return true;
    this.at++;
    return false;
  }
}

/**
 * Add up the items under the roots in a head.
 * @param {Uint8Array} head @param {NonNullable<typeof KINDS[string]>} kind
 */
function measureHead(head, kind) {
  const reader = new Reader(head, HEAD_TREES_AT);
  const isScored = kind === KINDS.z;
  let [count, size] = [0, 0];
  for (let i = 0; kind === KINDS.t && i < STREAM_COUNTERS; i++) reader.next();
  for (let tree = 0; tree < kind.trees; tree++) {
    const [height, slots] = reader.hasNext() ? [reader.next(), reader.next()] : [0, 0];
    for (let slot = 0; slot < slots; slot++) {
      const own = reader.next() + reader.next() + ITEM_BYTES + (isScored ? SCORE_BYTES : 0);
      if (isScored || height > 0) reader.next();
      count += height > 0 ? reader.next() : 1;
      size += height > 0 ? reader.next() : own;
    }
  }
  return {count, size};
}

/**
 * Return a value's size as text. The key of a large collection holds only a head, and its items are
 * in other rows.
 * @param {Uint8Array} value
 */
export function extentOf(value) {
  const {isPaged, kind} = formOf(value) || {};
  if (!kind) return sizeText(value.length);
  try {
    const {count, size} = isPaged ? measureHead(value, kind)
      : {count: new Reader(value, FLAT_COUNT_AT).bigEndian(4), size: value.length};
    const items = `${count.toLocaleString()} ${count === 1 ? kind.one : kind.many}`;
    return `${items}, ${isPaged ? 'about ' : ''}${sizeText(size)}`;
  } catch (error) {
    if (error instanceof RangeError) return 'unknown';
    throw error;
  }
}
