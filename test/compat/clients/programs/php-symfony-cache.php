<?php
// Symfony's memcached cache with the DSN defaults: binary and non-blocking. See failover.mjs.
declare(strict_types=1);

use Symfony\Component\Cache\Adapter\MemcachedAdapter;

require 'failover.php';
require 'Symfony/Component/Cache/autoload.php';

$client = MemcachedAdapter::createConnection("memcached://$address");
$cache = new MemcachedAdapter($client, $prefix);
// It treats a failure as a miss, and reports it only to its logger.
$log = new class extends Psr\Log\AbstractLogger {
    public array $lines = [];

    public function log($level, $message, array $context = []): void
    {
        $this->lines[] = $message . ': ' . ($context['exception'] ?? '');
    }
};
$cache->setLogger($log);

function save(string $name, mixed $value, ?int $seconds = null): bool
{
    global $cache, $log;
    $log->lines = [];
    return $cache->save($cache->getItem($name)->set($value)->expiresAfter($seconds)) && !$log->lines;
}

function values(array $names): array
{
    global $cache, $log;
    $log->lines = [];
    $found = [];
    foreach ($cache->getItems($names) as $name => $item) {
        if ($item->isHit()) $found[$name] = $item->get();
    }
    is($log->lines, []);
    return $found;
}

$kinds = [
    'string' => "a value with \r\n in it",
    'unicode' => 'Grüße, 世界 🌍',
    'number' => 42.5,
    'null' => null,
    'structure' => ['nested' => [1, 'two', new ArrayObject([3])]],
    'binary' => implode(array_map('chr', range(0, 255))),
    'large' => str_repeat('0123456789', 90_000),
];
foreach ($kinds as $name => $value) {
    is(save($name, $value), true);
    is(serialize(values([$name])), serialize([$name => $value]));
}
is(values(['string', 'missing', 'number']), ['string' => $kinds['string'], 'number' => 42.5]);
is($cache->hasItem('string'), true);
is($cache->hasItem('missing'), false);

foreach (range(1, 200) as $n) is($cache->saveDeferred($cache->getItem("many$n")->set($n)), true);
is($cache->commit(), true);
is(array_sum(values(array_map(fn($n) => "many$n", range(1, 200)))), 20_100);
is($cache->deleteItems(['many1', 'many2', 'missing']), true);
is(values(['many1', 'many2', 'many3']), ['many3' => 3]);

$calls = 0;
$compute = function () use (&$calls) {
    return ++$calls;
};
is($cache->get('computed', $compute), 1);
is($cache->get('computed', $compute), 1);
is($cache->delete('computed'), true);
is($cache->get('computed', $compute), 2);

is(save('short', 'x', 1), true);
until_gone(fn() => $cache->hasItem('short'));
is(save('huge', random_bytes(1_100_000)), false);
is(values(['string']), ['string' => $kinds['string']]);

// Clearing affects only the adapter's own namespace.
$other = new MemcachedAdapter($client, "{$prefix}other");
is($other->save($other->getItem('string')->set('other')), true);
is($other->clear(), true);
is($other->hasItem('string'), false);
is($cache->hasItem('string'), true);

failover(save(...), function (string $name) {
    global $cache, $log;
    $log->lines = [];
    $item = $cache->getItem($name);
    return !$log->lines && $cache->save($item->set($item->get() + 1)) && !$log->lines;
}, values(...));

is($client->flush(), true);
is($cache->hasItem('string'), false);
is(save('string', 'again'), true);
is(values(['string']), ['string' => 'again']);
say('done');
