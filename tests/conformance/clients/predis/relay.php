<?php
// Predis as a relay: see ../run.sh. As in a web application, each command has a client of its own.
require "Predis/Autoloader.php";
Predis\Autoloader::register();

function connect(string $mode, array $sentinels): Predis\Client
{
    $address = $sentinels[0];
    if ($mode == "sentinel") {
        // Sentinel
        $options = ["replication" => "sentinel", "service" => "mymaster", "parameters" => ["read_write_timeout" => 2]];
        do {
            $client = new Predis\Client($sentinels, $options);
            $client->getConnection()->setRetryLimit(0);
            try {
                $master = $client->getConnection()->getMaster();
            } catch (Predis\Response\ServerException $error) {
                array_shift($sentinels);
            }
        } while (!isset($master) && $sentinels);
    } else {
        // Load balancer
        $client = new Predis\Client($address);
    }
    return $client;
}

[, $mode, $key] = $argv;
$sentinels = array_map(fn($address) => "tcp://$address", array_slice($argv, 3));
while (($line = fgets(STDIN)) !== false) {
    try {
        $client = connect($mode, $sentinels);
        echo trim($line) == "GET" ? (int)$client->get($key) : $client->incr($key), "\n";
    } catch (Predis\PredisException $error) {
        echo "-", strtr($error->getMessage(), "\n", " "), "\n";
    }
}
