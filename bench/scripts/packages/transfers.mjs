// SPDX-License-Identifier: Apache-2.0
// The callers of turns.py. Prints the commits, and the most commits that have passed one of them.
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';

const [source, url, ...numbers] = process.argv.slice(2);
const [tasks, start, seconds] = numbers.map(Number);
const isOver = () => Date.now() / 1000 >= start + seconds;
let commits = 0;
let passed = 0;

async function caller(/** @type {any} */ kv) {
  while (!isOver()) {
    /** @type {number[]} */
    const seen = [];
    await kv.transact(async (/** @type {any} */ tx) => {
      const alice = Number((await tx.get('alice')) || 0);
      seen.push(-alice);
      const bob = Number((await tx.get('bob')) || 0);
      tx.put('alice', String(alice - 1));
      tx.put('bob', String(bob + 1));
    });
    if (!isOver()) commits++;
    passed = Math.max(passed, seen[seen.length - 1] - seen[0]);
  }
}

import(`${source}/src/index.js`).then(async ({ Client }) => {
  const kv = new Client(url, { timeout: 60000 });
  await sleep(Math.max(0, 1000 * start - Date.now()));
  await Promise.all(Array.from({ length: tasks }, () => caller(kv)));
  process.stdout.write(`${commits} ${passed}\n`);
});
