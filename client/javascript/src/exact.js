// SPDX-License-Identifier: Apache-2.0
// The JSON of calls, which keeps 64-bit integers.
import { Buffer } from 'node:buffer';
import { Invalid, ResultsLost } from './errors.js';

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
    return typeof value === 'bigint' ? JSON.rawJSON(String(value)) : value;
  });
  if (text === undefined) throw new TypeError(`JSON has no ${typeof argument}`);
  return text;
}

/** @param {Uint8Array} result */
export function parseExactly(result) {
  const text = Buffer.from(result).toString() || 'null';
  try {
    return JSON.parse(text, (_, value, { source = '' }) =>
      Number.isSafeInteger(value) || !/^-?\d+$/.test(source) ? value : BigInt(source),
    );
  } catch {
    const why = `the call was executed, but its result is not JSON: ${text.slice(0, 100)}`;
    throw new ResultsLost('NOT_JSON', why);
  }
}
