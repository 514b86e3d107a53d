<?php
// phpredis as a relay: see ../run.sh. As in a web application, each command has a client of its own.

function connect(string $mode, array $sentinels): Redis
{
    [$host, $port] = $sentinels[0];
    if ($mode == "sentinel") {
        // Sentinel
        foreach ($sentinels as [$host, $port]) {
            try {
                $sentinel = new Redis();
                $sentinel->connect($host, $port, 2, null, 0, 2);
                $master = $sentinel->rawCommand("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster");
            } catch (RedisException $error) {
                continue;
            }
            if ($master) {
                break;
            }
        }
        [$host, $port] = ($master ?? null) ?: throw new RedisException("no Sentinel knows the master");
    }
    // All modes
    $client = new Redis();
    $client->connect($host, (int)$port, 2, null, 0, 2);
    $client->setOption(Redis::OPT_MAX_RETRIES, 0);
    return $client;
}

[, $mode, $key] = $argv;
$sentinels = array_map(fn($address) => sscanf($address, "%[^:]:%d"), array_slice($argv, 3));
while (($line = fgets(STDIN)) !== false) {
    try {
        $client = connect($mode, $sentinels);
        $reply = trim($line) == "GET" ? (int)$client->get($key) : $client->incr($key);
        echo $reply === false ? "-" . $client->getLastError() : $reply, "\n";
    } catch (RedisException $error) {
        echo "-", strtr($error->getMessage(), "\n", " "), "\n";
    }
}
