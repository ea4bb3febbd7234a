// Kills a process while it holds a job or a lock.
const { fork } = require('child_process');
const { once } = require('events');

const LOCK_MS = 500;
const STALLED_MS = 250; // how often a worker looks for jobs whose lock has expired

const hold = (what) => new Promise(() => process.send(what));

const holders = {
  async redlock(name, connection) {
    const [Redis, Redlock] = [require('ioredis'), require('redlock')];
    const since = Date.now();
    await new Redlock([new Redis(connection)]).lock(name, LOCK_MS);
    await hold(since);
  },

  bullmq(name, connection) {
    const { Worker } = require('bullmq');
    new Worker(name, (job) => hold(job.id), { connection, lockDuration: LOCK_MS, stalledInterval: STALLED_MS });
  },

  bull(name, options) {
    const Bull = require('bull');
    new Bull(name, { ...options, settings: { lockDuration: LOCK_MS, stalledInterval: STALLED_MS } }).process((job) => hold(job.id));
  },
};

// Returns the id of the job that was held, or a time before the lock was taken.
async function killHolder(library, name, options) {
  const child = fork(__filename, [library, name, JSON.stringify(options)]);
  const ended = once(child, 'exit');
  const [held] = await Promise.race([once(child, 'message'), ended]);
  child.kill('SIGKILL');
  if ((await ended)[1] !== 'SIGKILL') throw new Error('the program ended before it held anything');
  return held;
}

module.exports = { LOCK_MS, STALLED_MS, killHolder };
if (require.main === module) {
  process.on('disconnect', () => process.exit(1));
  holders[process.argv[2]](process.argv[3], JSON.parse(process.argv[4]));
}
