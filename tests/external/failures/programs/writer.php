<?php

// Writes with Predis or phpredis until it is killed. workload.py gives it its settings as JSON.

declare(strict_types=1);

$task = json_decode($argv[1], true);
$timeout = $task['timeout_ms'] / 1000;

if ($task['client'] === 'phpredis') {
    // phpredis leaves it to the application to ask the sentinels, and to ask again.
    $connect = function () use ($task, $timeout): Redis {
        foreach ($task['servers'] as ['host' => $host, 'port' => $port]) {
            try {
                $sentinel = new RedisSentinel($host, $port, 0.5, null, 0, 0.5);
                if ($master = $sentinel->getMasterAddrByName('mymaster')) {
                    $client = new Redis();
                    $client->connect($master[0], (int) $master[1], $timeout, null, 0, $timeout);
                    return $client;
                }
            } catch (RedisException) {
                continue;
            }
        }
        throw new RedisException('no sentinel names a master');
    };
} else {
    require 'Predis/Autoloader.php';
    Predis\Autoloader::register();
    $connect = fn () => new Predis\Client($task['servers'], [
        'replication' => 'sentinel',
        'service' => 'mymaster',
        'parameters' => $timeout > 0 ? ['read_write_timeout' => $timeout] : [],
    ]);
}

$client = null;
for ($number = 0;; $number++) {
    usleep(1000 * (int) getenv('WRITER_INTERVAL_MS'));
    try {
        $client ??= $connect();
        if (!$client->rpush(getenv('WRITER_KEY'), (string) $number)) {
            throw new RedisException((string) $client->getLastError());
        }
        echo "ok $number\n";
    } catch (RedisException | Predis\PredisException $error) {
        echo 'error: ', $error->getMessage(), "\n";
        // A Predis client never asks a sentinel again that has failed once, so it runs out of them.
        $client = null;
    }
}
