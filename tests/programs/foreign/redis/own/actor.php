<?php
// Two Predis clients that find their node through Sentinel. conftest.py describes the orders.

declare(strict_types=1);

require_once 'Predis/Autoloader.php';
Predis\Autoloader::register();

const EXPIRE = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('pexpire', KEYS[1], ARGV[2]) or 0";
const TTL_MS = 300000;

[, $addresses, $master, $token] = $argv;
$sentinels = array_map(fn (string $address): string => "tcp://$address", explode(',', $addresses));
$options = ['replication' => 'sentinel', 'service' => $master, 'parameters' => array_filter(['password' => $token])];
$clients = [new Predis\Client($sentinels, $options), new Predis\Client($sentinels, $options)];

while ($line = fgets(STDIN)) {
    [$client, $verb, $name] = explode(' ', trim($line));
    try {
        $answer = $verb === 'try'
            ? $clients[$client]->set($name, $client, 'PX', TTL_MS, 'NX')
            : $clients[$client]->eval(EXPIRE, 1, $name, $client, $verb === 'renew' ? TTL_MS : 0);
        echo $answer ? "true\n" : "false\n";
    } catch (Predis\PredisException $error) {
        echo $error->getMessage(), "\n";
    }
}
