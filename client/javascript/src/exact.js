// SPDX-License-Identifier: Apache-2.0
// The JSON of calls, which keeps 64-bit integers.
import { Buffer } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { Invalid, ResultsLost } from './errors.js';

// JSON.parse and JSON.stringify see a large integer as a string that begins with this.
const MARK = randomUUID();
const MARKED = new RegExp(`"${MARK}(-?\\d+)"`, 'g');
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** @param {unknown} argument */
export function stringifyExactly(argument) {
  const text = JSON.stringify(argument, (_, value) => {
    if (value instanceof Map || value instanceof Set) {
      throw new Invalid('INVALID', 'JSON has no Map or Set; pass an object or an array');
    }
    if (Array.isArray(value) && value.includes(undefined)) {
      throw new Invalid('INVALID', 'JSON has no array with a gap or undefined; use null');
    }
    if (typeof value === 'number' && !Number.isFinite(value)) {
      throw new Invalid('INVALID', `JSON has no ${value}; pass it as a string`);
    }
    if (Number.isInteger(value) && !Number.isSafeInteger(value) && !/e/.test(String(value))) {
      throw new Invalid('INVALID', `${value} is not an exact integer; use a bigint for large ones`);
    }
    return typeof value === 'bigint' ? MARK + value : value;
  });
  if (text === undefined) throw new TypeError(`JSON has no ${typeof argument}`);
  return text.replace(MARKED, '$1');
}

/** @param {Uint8Array} result */
export function parseExactly(result) {
  const text = Buffer.from(result).toString() || 'null';
  const marked = text.replace(STRING_OR_NUMBER, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${MARK}${token}"` : token,
  );
  try {
    return JSON.parse(marked, (_, value) =>
      typeof value === 'string' && value.startsWith(MARK)
        ? BigInt(value.slice(MARK.length))
        : value,
    );
  } catch {
    const why = `the call was executed, but its result is not JSON: ${text.slice(0, 100)}`;
    throw new ResultsLost('NOT_JSON', why);
  }
}
