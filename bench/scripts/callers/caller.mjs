// JavaScript's caller of interfaces.py, which describes its input.
import { readFileSync } from 'node:fs';
import process from 'node:process';
import { createInterface } from 'node:readline';
import { Client } from '../../../client/javascript/src/index.js';

const kv = new Client(process.argv[2], { timeout: 60000 });

async function serve(feature, times, prefix, keys, value) {
  const features = {
    get: () => kv.get(keys.at(-1)),
    put: () => kv.put(keys.at(-1), value),
    txn: () => kv.txn(keys.map((key) => ['put', key, value])),
    transact: () => kv.transact(async (tx) => {
      await tx.mget(keys);
      for (const key of keys) tx.put(key, value);
    }),
    list: async () => {
      const entries = [];
      for await (const entry of kv.items(prefix)) entries.push(entry);
      if (entries.length !== keys.length) throw new Error('the listing is incomplete');
    },
    lock: async () => (await kv.lock(keys)).release(),
    call: () => kv.call('{tag}', 'p.echo', value),
    watch: async () => {
      await features.txn();
      for (let seen = 0; seen < keys.length;) seen += (await events.next()).value.changes.length;
    },
  };
  const events = feature === 'watch' ? kv.watch(prefix) : undefined;
  if (events) await events.next();
  for (let i = 0; i < times; i++) await features[feature]();
  if (events) await events.return();
}

async function main() {
  for await (const line of createInterface(process.stdin)) {
    const [feature, times, count, prefix, ...file] = line.split(' ');
    const keys = Array.from({ length: Number(count) }, (_, i) => prefix + `${i}`.padStart(5, '0'));
    await serve(feature, Number(times), prefix, keys, readFileSync(file.join(' ')));
    process.stdout.write('done\n');
  }
}

main();
