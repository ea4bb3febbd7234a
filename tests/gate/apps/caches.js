// caches.js LIBRARY PORT OTHER_PORT: uses a library's own cache, and prints how often it was old after its own SET, and how often it answered.
const [library, port, otherPort] = process.argv.slice(2);
const ROUNDS = 400;
const pause = () => new Promise((resolve) => setTimeout(resolve, 2));

async function nodeRedis() {
  const { createClient, BasicClientSideCache } = require('redis');
  const cache = new BasicClientSideCache();
  return [await createClient({ socket: { host: '127.0.0.1', port }, RESP: 3, clientSideCache: cache }).connect(), () => cache.stats().hitCount];
}

async function glide() {
  const { GlideClient, ClientSideCache } = require('@valkey/valkey-glide');
  const clientSideCache = ClientSideCache.create(1024, 0, { serverAssisted: true, enableMetrics: true });
  const client = await GlideClient.createClient({ addresses: [{ host: '127.0.0.1', port: Number(port) }], clientSideCache, requestTimeout: 30000,
    advancedConfiguration: { connectionTimeout: 30000 } });
  return [client, async () => Math.round(await client.getCacheHitRate() * await client.getCacheTotalLookups())];
}

(async () => {
  const [client, hits] = await { 'node-redis': nodeRedis, glide }[library]();
  const other = new (require('ioredis'))(Number(otherPort), '127.0.0.1');
  let old = 0;
  for (let round = 0; round < ROUNDS; round++) {
    await client.set(library, `own ${round}`);
    old += Number(await client.get(library) !== `own ${round}`);
    await other.set(library, `other ${round}`);
    while (await client.get(library) !== `other ${round}`) await pause();
    await pause();
    await client.get(library);
    await client.get(library);
  }
  console.log(JSON.stringify({ old, hits: await hits() }));
  process.exit(0);
})();
