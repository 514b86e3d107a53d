// New clients of one region: `outage_clients.js plain|sentinel|cluster PORT SENTINEL_PORT`. Any failure ends it with 1.
const assert = require("assert");
const { randomUUID } = require("crypto");
const { once } = require("events");
const { RedisStore } = require("connect-redis");
const IORedis = require("ioredis");
const { RateLimiterRedis } = require("rate-limiter-flexible");
const redis = require("redis");

const mode = process.argv[2];
const [node, sentinel] = process.argv.slice(3).map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const login = { username: "shop", password: "secret" };

const nodeRedis = {
  plain: () => redis.createClient({ socket: node, ...login }),
  sentinel: () => redis.createSentinel({ name: "mymaster", sentinelRootNodes: [sentinel], nodeClientOptions: login }),
  cluster: () => redis.createCluster({ rootNodes: [{ socket: node }], defaults: login }),
}[mode];
const ioredis = {
  plain: () => new IORedis({ ...node, ...login }),
  sentinel: () => new IORedis({ name: "mymaster", sentinels: [sentinel], ...login }),
  cluster: () => new IORedis.Cluster([node], { redisOptions: login }),
}[mode];

async function sessions() {
  const store = new RedisStore({ client: await nodeRedis().connect(), prefix: `sess:${randomUUID()}:` });
  for (const user of ["ada", "bob", "eve", "joe"]) {
    await store.set(user, { user, cookie: {} });
    await store.touch(user, { cookie: {} });
    assert.equal((await store.get(user)).user, user);
  }
  await store.destroy("ada");
  assert.equal(await store.get("ada"), null);
  if (mode === "plain") assert.equal(await store.length(), 3);
}

async function rateLimit() {
  const limiter = new RateLimiterRedis({ storeClient: ioredis(), points: 3, duration: 3600 });
  const user = randomUUID();
  for (const left of [2, 1, 0]) assert.equal((await limiter.consume(user)).remainingPoints, left);
  await assert.rejects(limiter.consume(user), (refusal) => refusal.consumedPoints === 4);
}

async function messages() {
  const [there, back] = [randomUUID(), randomUUID()];
  const [first, second] = [await nodeRedis().connect(), ioredis()];
  await first.subscribe(there, (text) => ioredis().publish(back, text));
  await second.ping(); // ioredis would send SUBSCRIBE before its own ready check
  await second.subscribe(back);
  const echo = once(second, "message");
  await (await nodeRedis().connect()).publish(there, "hello");
  assert.deepEqual(await echo, [back, "hello"]);
}

Promise.all([sessions(), rateLimit(), messages()]).then(() => process.exit(0));
