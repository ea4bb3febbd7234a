// SPDX-License-Identifier: Apache-2.0
// Gives a typed time the caller's zone, because a gateway would read it in its own.
// Only the gateway parses and checks times. This module finds just enough to choose the offset.
import { Invalid } from './errors.js';

const MONTHS = 'JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC'.split(' ');
const TEXT_LENGTH_MAX = 255;
const DAY_MS = 24 * 60 * 60 * 1000;
const COMPACT = /(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)[.,\d]+/;
// The groups are the date, the hour, the minute, AM or PM, and the year and zone that follow.
const LOCAL_TIME = new RegExp(
  String.raw`^([^:]*?|.*/\d{4}:)(?<![-+\d])(\d\d?):(\d\d?)[:.,\d]*\s*([AP]M\b)?` +
    String.raw`((?: \d{4})?(?: ?[A-Z]{3,5})?(?: \d{4})?)$`,
);
const LOCAL_DATE = /^((?:[A-Z]+,? )?\d{4}[-/]\d\d?[-/]\d\d?|TODAY|YESTERDAY)(?=[ A-Z]*$)/;
// A locale knows only the abbreviations of its own region.
const LOCALES = ['en-US', 'en-GB', 'en-AU', 'en-IN', 'en-ZA', 'ja'];

/** Returns the year, the month from 0, and the day.
 * @param {string} words */
function dayOf(words) {
  const today = new Date();
  const found = /(\d{4})[-/](\d\d?)[-/](\d\d?)/.exec(words);
  if (found) return [Number(found[1]), Number(found[2]) - 1, Number(found[3])];
  const month = MONTHS.findIndex((name) => words.includes(name));
  if (month < 0) {
    const day = today.getDate() - Number(words.includes('YESTERDAY'));
    return [today.getFullYear(), today.getMonth(), day];
  }
  const lastYear = today.getFullYear() - Number(month > today.getMonth());
  return [Number(/\d{4}/.exec(words) ?? lastYear), month, Number(/\d\d?/.exec(words))];
}

/** Returns the moments at which the local clock shows this UTC time.
 * @param {number} shown */
function momentsOf(shown) {
  const offsets = [-DAY_MS, DAY_MS].map((ms) => new Date(shown + ms).getTimezoneOffset());
  return [...new Set(offsets)].flatMap((west) => {
    const moment = new Date(shown + 60 * 1000 * west);
    return moment.getTimezoneOffset() === west ? [moment] : [];
  });
}

/** @param {Date} moment @param {string} zone */
function isInZone(moment, zone) {
  const texts = LOCALES.map((locale) => moment.toLocaleString(locale, { timeZoneName: 'short' }));
  return texts.some((text) => text.endsWith(` ${zone}`));
}

/** Appends the offset to a local time, in place of any abbreviation of the local zone.
 * @param {string} text */
export function withZone(text) {
  const capitals = text.trim().toUpperCase().slice(0, TEXT_LENGTH_MAX);
  const words = capitals.replace(COMPACT, '$1-$2-$3 $4:$5');
  const found = LOCAL_TIME.exec(words.replace(LOCAL_DATE, '$1 0:0'));
  if (!found) return text;
  const [, before, hour, minute, half, after] = found;
  const hours = half ? (Number(hour) % 12) + 12 * Number(half === 'PM') : Number(hour);
  const [year, month, day] = dayOf(before + after);
  const zone = after.replace(/[ \d]/g, '');
  const moments = momentsOf(Date.UTC(year, month, day, hours, Number(minute))).filter(
    (moment) => !zone || isInZone(moment, zone),
  );
  // The gateway refuses an abbreviation that it cannot be sure of.
  if (zone === 'UTC' || zone === 'GMT' || (zone && moments.length === 0)) return text;
  if (moments.length !== 1) {
    throw new Invalid('INVALID', `the local time "${text}" occurs twice or never; add an offset`);
  }
  const [moment] = moments;
  const east = -moment.getTimezoneOffset();
  const digits = String(Math.abs(100 * Math.trunc(east / 60) + (east % 60))).padStart(4, '0');
  const rest = zone ? text.replace(new RegExp(` ?${zone}\\b`, 'i'), '') : text;
  return `${rest.trim()} ${east < 0 ? '-' : '+'}${digits.slice(0, 2)}:${digits.slice(2)}`;
}
