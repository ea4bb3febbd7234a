// SPDX-License-Identifier: Apache-2.0
// The callers of turns.py. Prints the commits, and the most commits that have passed one of them.
import { once } from 'node:events';
import process from 'node:process';

const [source, url, ...numbers] = process.argv.slice(2);
const [tasks, seconds] = numbers.map(Number);
let end = 0;
const isOver = () => Date.now() >= end;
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
  await kv.get('alice');
  process.stdout.write('ready\n');
  await once(process.stdin.resume(), 'end');
  end = Date.now() + 1000 * seconds;
  await Promise.all(Array.from({ length: tasks }, () => caller(kv)));
  process.stdout.write(`${commits} ${passed}\n`);
});
