<?php
// The PHP extension memcached, with several servers: ../lists.ts says what it prints.
[, $addresses, $settings] = $argv;
$client = new Memcached();
foreach (json_decode($settings, true) as $name => $value) {
    $client->setOption(constant("Memcached::$name"), $value);
}
$client->addServers(array_map(fn($address) => explode(':', $address), explode(',', $addresses)));
for ($n = 0; ; $n++) {
    $begun = microtime(true);
    $key = getmypid() . '-' . $n % 100;
    $isDone = $client->set($key, $n) && $client->get($key) === $n;
    printf("%d %d %d\n", $begun * 1000, (microtime(true) - $begun) * 1000, $isDone);
    usleep(10_000);
}
