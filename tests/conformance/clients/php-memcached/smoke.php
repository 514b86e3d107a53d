<?php
// PHP's sessions and its class Memcached, both binary, against HOST PORT: see ../../memcached_clients.py.

function same($got, $wanted)
{
    if ($got !== $wanted) {
        throw new Exception("got " . var_export($got, true));
    }
}

set_error_handler(fn($level, $message) => throw new Exception($message));
[, $host, $port] = $argv;
ini_set("session.save_handler", "memcached");
ini_set("session.save_path", "$host:$port");
$client = new Memcached();
$client->setOption(Memcached::OPT_BINARY_PROTOCOL, true);
$client->addServer($host, (int)$port);
if (getenv("SMOKE_USER")) {
    ini_set("memcached.sess_sasl_username", getenv("SMOKE_USER"));
    ini_set("memcached.sess_sasl_password", getenv("SMOKE_PASSWORD"));
    $client->setSaslAuthData(getenv("SMOKE_USER"), getenv("SMOKE_PASSWORD"));
}

// Only the flags tell the first three apart. The last one is compressed.
$values = ["1", 1, true, 1.5, ["list" => [null]], str_repeat("long ", 1000)];
$items = [];
for ($i = 0; $i < 40; $i++) {
    $items["item:$i"] = $values[$i % count($values)];
}
same($client->setMulti($items, 600), true);
same($client->getMulti([...array_keys($items), "absent"]), $items);
same([$client->increment("counter", 2, 9), $client->increment("counter", 2, 9)], [9, 11]);
$token = $client->get("counter", null, Memcached::GET_EXTENDED)["cas"];
same([$client->touch("item:1", 900), $client->touch("absent", 900)], [true, false]);
same(substr($client->getVersion()["$host:$port"], 0, 4), "1.6.");
same($client->getStats()["$host:$port"]["curr_connections"] >= 1, true);

session_start();
$_SESSION["cart"] = [1, 2];
session_write_close();
session_start();
$id = session_id();
$lock = "memc.sess.key.lock.$id";

fwrite(STDOUT, "stored\n"); // after echo, PHP would start no session
fgets(STDIN);

same([$client->add($lock, "1"), $client->getResultCode()], [false, Memcached::RES_DATA_EXISTS]);
session_write_close(); // the session is unchanged, so this touches it
same($client->add($lock, "1"), true);
try {
    session_start();
    throw new Error("the session has started although it is locked");
} catch (Exception $error) {
    same(str_contains($error->getMessage(), "Unable to clear session lock record"), true);
}
same($client->delete($lock), true);
session_id($id);
session_start();
same($_SESSION, ["cart" => [1, 2]]);
same(session_destroy(), true);

same($client->getMulti(array_keys($items)), $items);
same([$client->cas($token, "counter", 20), $client->cas($token, "counter", 30)], [true, false]);
same([$client->decrement("counter", 5), $client->get("counter")], [15, 15]);
same($client->flush(), true);
same($client->getMulti(array_keys($items)), []);
