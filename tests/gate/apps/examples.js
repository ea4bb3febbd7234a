// The first examples of libraries for Node.js. usage: node examples.js NAME PORT OTHER_PORT
const assert = require('assert');
const { once } = require('events');
const Redis = require('ioredis');
const { LOCK_MS, STALLED_MS, killHolder } = require('./holder');

const [port, otherPort] = process.argv.slice(3).map(Number);
const host = '127.0.0.1';

const examples = {
  async redlock() {
    const Redlock = require('redlock');
    const [one, other] = [port, otherPort].map((at) => new Redlock([new Redis(at, host)], { retryCount: 0 }));
    const lock = await one.lock('locks:account:322456', 60000);
    await assert.rejects(other.lock('locks:account:322456', 60000), { name: 'LockError' });
    await (await lock.extend(60000)).unlock();
    await other.lock('locks:account:322456', 60000);

    const since = await killHolder('redlock', 'locks:orphan', { host, port: otherPort });
    await new Redlock([new Redis(port, host)], { retryCount: -1, retryDelay: 10, retryJitter: 0 }).lock('locks:orphan', 60000);
    assert(Date.now() - since >= LOCK_MS, 'the lock of a killed holder lasts until it expires');
  },

  async limiter() {
    const { RateLimiterRedis } = require('rate-limiter-flexible');
    const limiters = [port, otherPort].map((at) => new RateLimiterRedis({ storeClient: new Redis(at, host), points: 10, duration: 600 }));
    const tries = await Promise.allSettled(Array.from({ length: 40 }, (_, i) => limiters[i % 2].consume('127.0.0.1')));
    assert.equal(tries.filter((each) => each.status === 'fulfilled').length, 10);
    assert(!tries.some((each) => each.reason instanceof Error));
  },

  async bullmq() {
    const { Queue, QueueEvents, Worker } = require('bullmq');
    const connection = { host, port };
    const queue = new Queue('Paint', { connection });
    const events = new QueueEvents('Paint', { connection });
    await events.waitUntilReady();
    const orphan = await queue.add('cars', { color: 'red' }, { removeOnComplete: true });
    assert.equal(await killHolder('bullmq', 'Paint', connection), orphan.id);
    const worker = new Worker('Paint', async (job) => `painted ${job.data.color}`,
      { connection: { host, port: otherPort }, concurrency: 4, stalledInterval: STALLED_MS });
    worker.on('error', assert.ifError);
    const [[stalled], [, result]] = await Promise.all([once(worker, 'stalled'), once(worker, 'completed')]);
    assert.deepEqual([stalled, result], [orphan.id, 'painted red']);
    const jobs = await Promise.all(Array.from({ length: 200 }, (_, color) => queue.add('cars', { color }, { delay: color % 50 ? 0 : 100 })));
    queue.setMaxListeners(0);
    events.setMaxListeners(0);
    const results = await Promise.all(jobs.map((job) => job.waitUntilFinished(events)));
    assert.deepEqual(results, jobs.map((_, color) => `painted ${color}`));
    assert.equal(await queue.getCompletedCount(), 200);
  },

  // It logs in as the user of $REDIS_URL, if there is one, and its keys begin with $KEY_PREFIX.
  async bull() {
    const Bull = require('bull');
    const { username, password } = new URL(process.env.REDIS_URL);
    const [here, there] = [port, otherPort].map((at) => ({ prefix: `${process.env.KEY_PREFIX ?? ''}bull`, redis: { host, port: at, username, password } }));
    require('events').setMaxListeners(0);
    const queue = new Bull('video', here).on('error', assert.ifError);
    const add = (name, count) => Promise.all(Array.from({ length: count }, (_, n) => queue.add({ n }, { jobId: `${name}-${n}` })));
    const jobs = await add('new', 5);
    await add('old', 50);
    await queue.removeJobs('old-*');
    assert.deepEqual((await queue.getWaiting()).map((job) => job.id).sort(), jobs.map((job) => job.id));
    assert.equal(await queue.getJob('old-7'), null);

    const held = await killHolder('bull', 'video', there);
    const worker = new Bull('video', { ...there, settings: { stalledInterval: STALLED_MS } }).on('error', assert.ifError);
    const stalled = once(worker, 'stalled');
    worker.process(async (job) => job.data.n * 2);
    assert.deepEqual(await Promise.all(jobs.map((job) => job.finished())), [0, 2, 4, 6, 8]);
    assert.equal((await stalled)[0].id, held);
    assert.deepEqual(await queue.getJobCounts(), { waiting: 0, active: 0, completed: 5, failed: 0, delayed: 0, paused: 0 });
  },

  sharded: () => examples.socketio('createShardedAdapter'),

  async socketio(adapter = 'createAdapter') {
    const createAdapter = require('@socket.io/redis-adapter')[adapter];
    const { Server } = require('socket.io');
    const http = require('http');
    const servers = await Promise.all([port, otherPort].map(async (at) => {
      const [pub, sub, server] = [new Redis(at, host), new Redis(at, host), http.createServer()];
      const io = new Server(server, { adapter: createAdapter(pub, sub) });
      await Promise.all([once(server.listen(0, host), 'listening'), sub.ping()]);
      return io;
    }));
    const socket = require('socket.io-client')(`http://${host}:${servers[1].httpServer.address().port}`);
    await once(socket, 'connect');
    while ((await servers[0].of('/').adapter.serverCount()) < 2);
    const received = once(socket, 'hello');
    servers[0].emit('hello', 'to all clients');
    assert.deepEqual(await received, ['to all clients']);
    assert.deepEqual((await servers[0].fetchSockets()).map((each) => each.id), [socket.id]);
  },
};

examples[process.argv[2]]().then(() => process.exit(0));
