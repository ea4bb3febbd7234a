// The reader of packages.py, in JavaScript.
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'kvclient';

async function main({ url, pairs, rate, deadline }) {
  const kv = new Client(url);
  const get = (key) => kv.get(key, { signal: AbortSignal.timeout(1000 * deadline) });
  const start = performance.now();
  for (const [i, [healthy, stuck]] of pairs.entries()) {
    const due = start + (1000 * i) / rate;
    if (due > performance.now()) await sleep(due - performance.now());
    get(stuck).catch(() => {});
    get(healthy).then(() => console.log(performance.now() - due), () => {});
  }
  await sleep(3000);
  process.exit();
}

json(process.stdin).then(main);
