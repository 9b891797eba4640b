<?php
// Symfony's memcached cache, with a DSN of several servers: ../lists.ts says what it prints.
use Symfony\Component\Cache\Adapter\MemcachedAdapter;

require 'Symfony/Component/Cache/autoload.php';

$cache = new MemcachedAdapter(MemcachedAdapter::createConnection($argv[1]));
for ($n = 0; ; $n++) {
    $begun = microtime(true);
    $key = getmypid() . '-' . $n % 100;
    $isDone = $cache->save($cache->getItem($key)->set($n)) && $cache->getItem($key)->get() === $n;
    printf("%d %d %d\n", $begun * 1000, (microtime(true) - $begun) * 1000, $isDone);
    usleep(10_000);
}
