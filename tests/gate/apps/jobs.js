// Runs BullMQ jobs with delays, priorities and retries, and checks that each is completed once.
// usage: node jobs.js backlog|live JOBS WORKERS PORT...
// With a backlog the workers start when all jobs are added; live, they keep up with the producer.
const assert = require('assert');
const { Queue, Worker } = require('bullmq');

const [count, workerCount, ...ports] = process.argv.slice(3).map(Number);
const name = `jobs-${process.pid}`;
const live = process.argv[2] === 'live';
const connection = (i) => ({ host: '127.0.0.1', port: ports[i % ports.length] });

async function main() {
  const completed = [];
  let finish;
  const finished = new Promise((resolve) => (finish = resolve));
  const work = async (job) => assert(job.data.n % 20 !== 7 || job.attemptsMade > 0, 'fails once');
  const startWorkers = () => {
    for (let i = 0; i < workerCount; i++) {
      new Worker(name, work, { connection: connection(i) })
        .on('error', assert.ifError)
        .on('completed', (job) => completed.push(job.data.n) === count && finish());
    }
  };
  const queue = new Queue(name, { connection: connection(0) });
  if (live) startWorkers();
  for (let n = 0; n < count; n++) {
    await queue.add('job', { n }, { attempts: 2, delay: n % 10 === 3 ? 50 : 0, priority: n % 10 === 5 ? 2 : 0 });
  }
  if (!live) startWorkers();
  await finished;
  assert.equal(new Set(completed).size, count);
  assert.equal(await queue.getCompletedCount(), count);
}

main().then(() => process.exit(0));
