// Runs the commands of harness.py with the JavaScript package.
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client, KvError, NotExecuted, ResultsLost } from 'kvclient';

const holds = new Map();
const say = (fields) => console.log(JSON.stringify(fields));
const raw = (text) => Buffer.from(text, 'latin1');
const text = (data) => data ? data.toString('latin1') : null;
const ms = (seconds) => seconds === undefined ? undefined : 1000 * seconds;
const wordOf = (word) => word.lease ? { lease: holds.get(word.lease) } : word.ttl !== undefined ? { ttl: ms(word.ttl) } :
  /[\x80-\xff]/.test(word) ? raw(word) : word;
const steps = (words = []) => words.map((step) => step.map(wordOf));
const entry = (found) => found && { key: text(found.key), value: text(found.value), version: found.version, expires: Boolean(found.expires) };

const config = JSON.parse(process.argv[2]);
const client = new Client(config.gateways, {
  user: config.user, password: config.password, tls: config.ca && { ca: readFileSync(config.ca) },
  connections: config.connections, timeout: ms(config.timeout), attemptTimeout: ms(config.attempt_timeout), onRetry: (error) => say({ retry: error.code }),
});

function keep(hold) {
  holds.set(hold.token, hold);
  hold.signal.addEventListener('abort', () => say({ lost: hold.token }));
  return hold.token;
}

async function txn({ then, guards, otherwise }, options) {
  const { held, values } = await client.txn(steps(then), { ...options, guards: guards === null ? null : steps(guards), otherwise: steps(otherwise) });
  try {
    return { held, values: values().map(text) };
  } catch (error) {
    if (!(error instanceof ResultsLost)) throw error;
    return { held, values: 'lost' };
  }
}

async function add(tx, { keys, amounts }) {
  for (const key of keys) tx.get(key); // Nobody awaits these, and they may fail.
  for (const [i, key] of keys.entries()) {
    const total = Number(await tx.get(key) || 0) + amounts[i];
    if (total) tx.put(key, String(total));
    else tx.delete(key);
  }
}

async function peek({ prefix }, { limit, ...options }) {
  let all = [];
  for await (const { kind, changes } of client.watch(prefix, options)) {
    all = kind === 'reset' ? [] : [...all, ...changes.map((c) => [text(c.value), entry(c.previous)])];
    if (all.length >= limit) return all;
  }
}

async function follow(prefix, options) {
  try {
    for await (const { kind, token, changes } of client.watch(prefix, options)) {
      const details = changes.map((c) => [c.version, entry(c.previous)]);
      say({ event: kind, token, details, changes: changes.map((c) => [c.kind, text(c.key), text(c.value), text(c.end), c.expired]) });
    }
  } catch (error) {
    say({ event: error.name, token: '', changes: [] });
  }
}

async function items({ prefix, slow_rows: slowRows = 0 }, options) {
  const entries = [];
  for await (const each of client.items(raw(prefix), options)) {
    if (entries.push(entry(each)) <= slowRows) await sleep(1000);
  }
  return entries;
}

async function history({ key }, options) {
  const changes = [];
  for await (const c of client.history(raw(key), options)) changes.push([c.kind, text(c.value), c.time / 1000]);
  return changes;
}

const IN_TRANSACTION = {
  add,
  get: (tx, { key }) => tx.get(key).then(text),
  mget: async (tx, { keys }) => (await tx.mget(keys)).map(text),
  put: (tx, line) => tx.put(line.key, line.value, optionsOf(line)),
  // Packages before 0.11 skip it. A failure must prevent the commit by itself.
  incr: (tx, { key, by }) => (async () => tx.incr(key, BigInt(by)))().catch(() => {}),
  delete: (tx, { key }) => tx.delete(key),
  items: async (tx, line) => (await tx.items(line.prefix, optionsOf(line))).map(({ key, value }) => [text(key), text(value)]),
};

// All lines begin at once, and must still act in their order.
async function script({ lines, prefix }, options) {
  let runs = 0;
  const results = await client.transact(async (tx) => {
    runs++;
    const saw = await Promise.all(lines.map((c) => IN_TRANSACTION[c.op](tx, c)));
    say({ saw });
    return saw;
  }, { ...options, prefix });
  say({ runs });
  return results;
}

async function details({ keys }) {
  const commit = await client.transactDetailed((tx) => keys.map((key) => tx.incr(key)));
  if (commit.value.length !== keys.length) throw new Error('the value is lost');
  return [commit, await client.txn([['incr', 'details', 1]])].map((each) => [Number(each.timestamp ?? 0), each.partitions ?? 0]);
}

const COMMANDS = {
  details,
  script,
  spawn: ({ lines }) => lines.forEach(async (line) => say({ spawned: await execute(line), id: line.id })),
  mget: async ({ keys }, options) => (await client.mget(keys, options)).map(entry),
  mput: ({ keys, value }, options) => client.mput(keys.map((key) => [key, raw(value)]), options),
  create: ({ key, value, partition }, options) => client.create(raw(key), raw(value), partition, options),
  move: ({ key, partition }, options) => client.move(raw(key), partition, options),
  where: ({ key }, options) => client.where(raw(key), options),
  get: ({ key }, options) => client.get(raw(key), options).then(entry),
  put: ({ key, value }, options) => client.put(raw(key), raw(value), options),
  delete: ({ key }, options) => client.delete(raw(key), options),
  incr: ({ key, by }, options) => client.incr(raw(key), BigInt(by), options).then(String),
  items,
  history,
  txn,
  peek,
  add: (line, options) => client.transact((tx) => add(tx, line), { ...options, prefix: line.prefix }),
  close: () => client.close(),
  shutdown: (_, options) => client.shutdown(options),
  wait_call: ({ key, procedure }, { wait }) => client.call(key, procedure, '', { wait }).then(text),
  call: ({ value }) => client.call('{tag}', 'procedure', raw(value)).then(text),
  borrow: ({ keys: [from, to, ...borrowRead], procedure, value }) =>
    client.call('{teller}', procedure, value, { borrow: [from, to], borrowRead }).then(text),
  lock: ({ keys }, options) => client.lock(keys, options).then(keep),
  lease: (_, options) => client.lease(options).then(keep),
  elect: ({ key, value }, options) => client.elect(key, value, options).then(keep),
  held: (_, { lock }) => lock.held,
  release: async (_, { lock }) => { await lock.release(); },
  kept: (_, { lock }) => lock.release(),
  watch: ({ prefix }, options) => { follow(raw(prefix), options); },
};

function abortedAfter(seconds) {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), ms(seconds));
  return controller.signal;
}

function optionsOf(c) {
  const same = ['stale', 'shared', 'ordered', 'listing', 'after', 'previous', 'start', 'end', 'limit', 'reverse', 'page'].map((name) => [name, c[name]]);
  return { ...Object.fromEntries(same), ttl: ms(c.ttl), keepTtl: c.keep_ttl, wait: ms(c.wait), timeout: ms(c.timeout), keysOnly: c.keys_only,
    at: ms(c.at), since: ms(c.since), signal: c.cancel && abortedAfter(c.cancel), ...('if_version' in c && { ifVersion: c.if_version }),
    ifAbsent: c.if_absent, lock: holds.get(c.lock), lease: holds.get(c.lease), leader: holds.get(c.leader) };
}

async function execute(command) {
  try {
    const result = await COMMANDS[command.op](command, optionsOf(command));
    return result === undefined ? null : result;
  } catch (error) {
    const isSlip = error instanceof TypeError;
    if (!(error instanceof KvError) && !isSlip) throw error;
    say({ text: isSlip ? error.message : error.text });
    return { error: error.name, code: error.code, not_executed: isSlip || error instanceof NotExecuted };
  }
}

async function main() {
  for await (const line of createInterface({ input: process.stdin })) say({ result: await execute(JSON.parse(line)) });
}

main();
