// BullMQ with thousands of jobs. usage: node large.js NAME PORT OTHER_PORT
const assert = require('assert');
const { FlowProducer, Queue, Worker } = require('bullmq');
const { STALLED_MS, killHolder } = require('./holder');

const [connection, other] = process.argv.slice(3).map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const queue = new Queue('large', { connection });
const range = (count) => Array.from({ length: count }, (_, n) => n);
const until = async (condition) => {
  while (!(await condition())) await new Promise((resolve) => setTimeout(resolve, 20));
};

async function add(count, opts) {
  for (let first = 0; first < count; first += 500) {
    await queue.addBulk(range(500).map((n) => ({ name: 'job', data: { n: first + n }, opts })));
  }
}

// Runs a worker until the jobs 0 to count - 1 are completed, each once. Before it, another one is killed with a job.
async function work(count, run) {
  const held = await killHolder('bullmq', 'large', connection);
  const [completed, stalled] = [[], []];
  const worker = new Worker('large', run, { connection: other, concurrency: 16, stalledInterval: STALLED_MS });
  worker.on('stalled', (id) => stalled.push(id));
  worker.on('error', assert.ifError).on('completed', (job) => completed.push(job.data.n));
  await until(() => completed.length >= count);
  await worker.close();
  assert.deepEqual(completed.sort((a, b) => a - b), range(count));
  assert.deepEqual(stalled, [held]);
  assert.equal(await queue.getFailedCount(), 0);
}

const tooMany = /too many keys|too large/i;

const cases = {
  // All are due when the worker starts. Their results of 2 kB need paging.
  async delayed() {
    await add(3000, { delay: 1, attempts: 2 });
    assert.equal(await queue.getDelayedCount(), 3000);
    await work(3000, async (job) => {
      assert(job.data.n % 20 !== 7 || job.attemptsMade > 0, 'fails once');
      return 'x'.repeat(2000);
    });
    assert.equal(await queue.getCompletedCount(), 3000);
  },

  // The first of the later jobs finds a thousand old ones to remove.
  async aged() {
    let runs = 0;
    await add(1000, {});
    await work(1000, async () => {});
    const old = Date.now() + 1000;
    await until(() => Date.now() > old);
    await add(1000, { removeOnComplete: { age: 1 } });
    await work(1000, async () => void runs++);
    assert.equal(runs, 1000);
    assert.deepEqual([await queue.getJob('1'), await queue.getJob('1000')], [undefined, undefined]);
  },

  async flow() {
    const children = range(1000).map((n) => ({ name: 'child', queueName: 'large', data: { n } }));
    await new FlowProducer({ connection }).add({ name: 'parent', queueName: 'large', data: { n: 1000 }, children });
    await work(1001, async (job) => job.name === 'child' ? 1 : Object.keys(await job.getChildrenValues()).length);
    assert.equal((await queue.getCompleted(0, 20)).find((job) => job.name === 'parent').returnvalue, 1000);
  },

  // What the manual lists as reaching a limit changes nothing, and what it advises works.
  async limits() {
    await add(5000, {});
    await assert.rejects(queue.drain(), tooMany);
    await assert.rejects(queue.clean(0, 0, 'wait'), tooMany);
    const children = range(9000).map((n) => ({ name: 'child', queueName: 'large', data: { n } }));
    await assert.rejects(new FlowProducer({ connection }).add({ name: 'parent', queueName: 'large', children }));
    assert.equal(await queue.getWaitingCount(), 5000);
    assert.equal((await queue.clean(0, 1000, 'wait')).length, 1000);
    await queue.obliterate();
    assert.equal(await queue.getWaitingCount(), 0);
  },
};

cases[process.argv[2]]().then(() => process.exit(0));
