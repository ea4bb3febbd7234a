// Keys and values are bytes. These functions turn them into text, and back, without any loss.

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', {fatal: true, ignoreBOM: true});

// These characters show nothing, look like a space, or could reorder a name's other characters.
const INVISIBLE = /(?! )[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]/u;
const BINARY = /[^\P{Cc}\t\r\n]/u;
const INDENT_MAX = 32;

/** @typedef {string | {hex: string}} JsonBytes */

/** @param {string} text */
export const encode = (text) => encoder.encode(text);

/** @param {number} byte */
const digits = (byte) => byte.toString(16).padStart(2, '0');

/** @param {Uint8Array} bytes */
export const toHex = (bytes, separator = '') => Array.from(bytes, digits).join(separator);

/**
 * Return the bytes of pairs of hex digits, which blanks may separate.
 * @param {string} text
 */
export function fromHex(text) {
  const bare = text.replace(/\s/g, '');
  if (/[^0-9a-f]/i.test(bare) || bare.length % 2 !== 0) {
    throw new Error('The value is not hex. Give two of the digits 0-9 and a-f for each byte.');
  }
  return new Uint8Array(bare.length / 2).map((_, i) => parseInt(bare.slice(2 * i, 2 * i + 2), 16));
}

/** @param {JsonBytes} json */
export const fromJson = (json) => (typeof json === 'string' ? encode(json) : fromHex(json.hex));

/** @param {Uint8Array} a @param {Uint8Array} b */
export function compare(a, b) {
  const at = a.findIndex((byte, i) => i < b.length && byte !== b[i]);
  return at < 0 ? a.length - b.length : a[at] - b[at];
}

/** @param {Uint8Array} bytes */
function decode(bytes) {
  try {
    return decoder.decode(bytes);
  } catch {
    return null;
  }
}

/**
 * Return a value as text, or null if it is binary.
 * @param {Uint8Array} bytes
 */
export function textOf(bytes) {
  const text = decode(bytes);
  return text === null || BINARY.test(text) ? null : text;
}

/**
 * Return a key as text, with \xNN for each byte that cannot be seen, and \\ for a backslash.
 * That includes the second way to write a letter such as é, and spaces that nobody could count.
 * @param {Uint8Array} bytes
 */
export function nameOf(bytes) {
  let [name, last] = ['', ''];
  for (let at = 0; at < bytes.length;) {
    const size = 1 + [0xc0, 0xe0, 0xf0].filter((least) => bytes[at] >= least).length;
    const character = decode(bytes.subarray(at, at + size));
    const pair = `${last}${character}`;
    if (character === null || INVISIBLE.test(character) || pair.normalize() !== pair) {
      name += `\\x${digits(bytes[at])}`;
      [at, last] = [at + 1, ''];
    } else {
      name += character === '\\' ? '\\\\' : character;
      [at, last] = [at + size, character];
    }
  }
  return name.replace(/^ +| +$| {2,}/g, (spaces) => '\\x20'.repeat(spaces.length));
}

/**
 * @param {string} text
 * @param {RegExp} escapes has one group, and each match is a backslash or ends with two digits
 */
function unescapeWith(text, escapes) {
  return Uint8Array.from(text.split(escapes).flatMap((part, i) => {
    if (i % 2 === 0) return [...encode(part)];
    return [part === '\\\\' ? 0x5c : parseInt(part.slice(-2), 16)];
  }));
}

/** @param {string} name as nameOf gives it, or as a person types it */
export const parseName = (name) => unescapeWith(name, /(\\\\|\\x[0-9a-fA-F]{2})/);

/** @param {string} text */
export const fromPercent = (text) => unescapeWith(text, /(%[0-9a-fA-F]{2})/);

/** @param {Uint8Array} bytes */
export function toPercent(bytes) {
  return Array.from(bytes, (byte) => {
    const character = String.fromCharCode(byte);
    return /[\w.~/:-]/.test(character) ? character : `%${digits(byte)}`;
  }).join('');
}

/** @param {Uint8Array} bytes */
export function hexLines(bytes) {
  const lines = [];
  for (let at = 0; at < bytes.length; at += 16) lines.push(toHex(bytes.subarray(at, at + 16), ' '));
  return lines;
}

/** @param {Uint8Array} bytes */
export function hexDump(bytes) {
  return hexLines(bytes).map((line, i) => {
    const shown = bytes.subarray(16 * i, 16 * i + 16).map((b) => (b < 32 || b > 126 ? 46 : b));
    const offset = (16 * i).toString(16).padStart(6, '0');
    return `${offset}  ${line.padEnd(47)}  ${String.fromCharCode(...shown)}`;
  }).join('\n');
}

/**
 * Return a JSON object or array with one item a line, or else null. Only blanks change, so large
 * numbers and repeated names stay as they are.
 * @param {string} text
 */
export function formatJson(text) {
  try {
    if (!(JSON.parse(text) instanceof Object)) return null;
  } catch {
    return null;
  }
  let depth = 0;
  /** @param {number} step */
  const newLine = (step) => `\n${'  '.repeat(Math.min(depth += step, INDENT_MAX))}`;
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[[{]\s*[\]}]|[[\]{},:]|\s+/g, (token) => {
    if (token[0] === '"') return token;
    if (token === '[' || token === '{') return token + newLine(1);
    if (token === ']' || token === '}') return newLine(-1) + token;
    if (token === ',') return token + newLine(0);
    return token === ':' ? ': ' : token.replace(/\s/g, '');
  });
}

/** @param {number} size */
export function sizeText(size) {
  return `${size.toLocaleString()} ${size === 1 ? 'byte' : 'bytes'}`;
}
