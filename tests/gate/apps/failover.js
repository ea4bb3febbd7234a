// failover.js NAME PORT...: a Sentinel client with the settings of the manual's table. It keeps writing its gateway's process id to `app:NAME`.
const Redis = require('ioredis'), { createSentinel } = require('redis'), { Queue, Worker } = require('bullmq');
const [name, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const ignore = () => {};
const ioredis = (options) => new Redis({ name: 'kv', sentinels, sentinelCommandTimeout: 2000, ...options }).on('error', ignore);
const pidOf = async (client) => (await client.info('server')).match(/process_id:(\d+)/)[1];
const writer = (client) => async () => client.set('app:' + name, await pidOf(client));

function bullmq(options) {
  const connection = ioredis({ ...options, maxRetriesPerRequest: null });
  const queue = new Queue(name, { connection }).on('error', ignore);
  new Worker(name, (job) => connection.set('app:' + name, job.data), { connection }).on('error', ignore);
  return async () => queue.add('job', await pidOf(connection), { removeOnComplete: true });
}

async function nodeRedis() {
  const options = { pingInterval: 3000, socket: { socketTimeout: 10000 } };
  return writer(await createSentinel({ name: 'kv', sentinelRootNodes: sentinels, nodeClientOptions: options, sentinelClientOptions: options })
    .on('error', ignore).connect());
}

const clients = {
  ioredis: () => writer(ioredis({ socketTimeout: 10000 })),
  'ioredis-detector': () => writer(ioredis({ failoverDetector: true })),
  'node-redis': nodeRedis,
  bullmq: () => bullmq({ socketTimeout: 30000 }),
  'bullmq-detector': () => bullmq({ failoverDetector: true }),
};

(async () => {
  const step = await clients[name]();
  for (;;) {
    await step().catch(ignore);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
})();
