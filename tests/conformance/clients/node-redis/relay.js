// node-redis as a relay: see ../run.sh.
import { createInterface } from "node:readline";
import { createClient, createCluster, createSentinel } from "redis";

const [mode, key, ...addresses] = process.argv.slice(2);
const nodes = addresses.map((address) => address.split(":")).map(([host, port]) => ({ host, port: Number(port) }));
const sentinels = nodes;
const { host, port } = nodes[0];
let client;
if (mode === "sentinel") {
    // Sentinel
    const watched = { pingInterval: 1000, socket: { socketTimeout: 2000 } };
    client = createSentinel({ name: "mymaster", sentinelRootNodes: sentinels, maxCommandRediscovers: 0,
        nodeClientOptions: watched, sentinelClientOptions: watched });
} else if (mode === "cluster") {
    // Cluster mode
    client = createCluster({
        rootNodes: nodes.map((socket) => ({ socket })),
        topologyRefreshOnReconnectionAttemptStrategy: 100,
        defaults: { disableOfflineQueue: true, socket: { reconnectStrategy: 100 } },
    });
} else {
    // Load balancer
    client = createClient({ socket: { host, port, reconnectStrategy: 100 } });
}
await client.on("error", (error) => console.error(String(error))).connect();
for await (const _ of createInterface({ input: process.stdin })) {
    console.log(await client.incr(key).then(String, (error) => `-${error.message}`));
}
await client.destroy();
