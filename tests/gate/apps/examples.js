// The first examples of four libraries for Node.js. usage: node examples.js NAME PORT OTHER_PORT
const assert = require("assert");
const { once } = require("events");
const Redis = require("ioredis");

const [port, otherPort] = process.argv.slice(3).map(Number);
const host = "127.0.0.1";

const examples = {
  async redlock() {
    const Redlock = require("redlock");
    const [one, other] = [port, otherPort].map((at) => new Redlock([new Redis(at, host)], { retryCount: 0 }));
    const lock = await one.lock("locks:account:322456", 60000);
    await assert.rejects(other.lock("locks:account:322456", 60000), { name: "LockError" });
    await (await lock.extend(60000)).unlock();
    await other.lock("locks:account:322456", 60000);
  },

  async limiter() {
    const { RateLimiterRedis } = require("rate-limiter-flexible");
    const limiters = [port, otherPort].map((at) => new RateLimiterRedis({ storeClient: new Redis(at, host), points: 10, duration: 600 }));
    const tries = await Promise.allSettled(Array.from({ length: 40 }, (_, i) => limiters[i % 2].consume("127.0.0.1")));
    assert.equal(tries.filter((each) => each.status == "fulfilled").length, 10);
    assert(!tries.some((each) => each.reason instanceof Error));
  },

  async bullmq() {
    const { Queue, QueueEvents, Worker } = require("bullmq");
    const connection = { host, port };
    const queue = new Queue("Paint", { connection });
    const events = new QueueEvents("Paint", { connection });
    await events.waitUntilReady();
    const worker = new Worker("Paint", async (job) => `painted ${job.data.color}`, { connection: { host, port: otherPort }, concurrency: 4 });
    worker.on("error", assert.ifError);
    const jobs = await Promise.all(Array.from({ length: 200 }, (_, color) => queue.add("cars", { color }, { delay: color % 50 ? 0 : 100 })));
    queue.setMaxListeners(0);
    events.setMaxListeners(0);
    const results = await Promise.all(jobs.map((job) => job.waitUntilFinished(events)));
    assert.deepEqual(results, jobs.map((_, color) => `painted ${color}`));
    assert.equal(await queue.getCompletedCount(), 200);
  },

  async socketio() {
    const { createAdapter } = require("@socket.io/redis-adapter");
    const { Server } = require("socket.io");
    const http = require("http");
    const servers = await Promise.all([port, otherPort].map(async (at) => {
      const [pub, sub, server] = [new Redis(at, host), new Redis(at, host), http.createServer()];
      const io = new Server(server, { adapter: createAdapter(pub, sub) });
      await Promise.all([once(server.listen(0, host), "listening"), sub.ping()]);
      return io;
    }));
    const socket = require("socket.io-client")(`http://${host}:${servers[1].httpServer.address().port}`);
    await once(socket, "connect");
    while ((await servers[0].of("/").adapter.serverCount()) < 2);
    const received = once(socket, "hello");
    servers[0].emit("hello", "to all clients");
    assert.deepEqual(await received, ["to all clients"]);
    assert.deepEqual((await servers[0].fetchSockets()).map((each) => each.id), [socket.id]);
  },
};

examples[process.argv[2]]().then(() => process.exit(0));
